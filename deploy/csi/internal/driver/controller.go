package driver

import (
	"context"
	"log/slog"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/locks"
	"trainfs/deploy/csi/internal/mounts"
	"trainfs/deploy/csi/internal/store"
	"trainfs/deploy/csi/internal/volume"
)

// Controller is the CSI controller service. It reads the configuration for each call.
type Controller struct {
	csi.UnimplementedControllerServer
	ConfigFile    string
	ClientOptions volume.ClientOptions
	TfsProgram    string
	Pool          *mounts.Pool

	subjects locks.Set // By the ID of a volume or a snapshot.
	sweeps   locks.Set // By file system.
	calls    callCounts
	copies   copyLimits
	late     lateFailures
}

// ControllerGetCapabilities implements csi.ControllerServer.
func (*Controller) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	reply := &csi.ControllerGetCapabilitiesResponse{}
	for _, kind := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME,
		csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT,
		csi.ControllerServiceCapability_RPC_LIST_SNAPSHOTS,
		csi.ControllerServiceCapability_RPC_CLONE_VOLUME,
	} {
		reply.Capabilities = append(reply.Capabilities, &csi.ControllerServiceCapability{
			Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: kind}}})
	}
	return reply, nil
}

// CreateVolume implements csi.ControllerServer.
func (c *Controller) CreateVolume(ctx context.Context, request *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	switch {
	case request.GetName() == "":
		return nil, missing("name")
	case len(request.GetVolumeCapabilities()) == 0:
		return nil, missing("volume capabilities")
	case len(request.GetMutableParameters()) != 0:
		return nil, status.Error(codes.InvalidArgument, "the driver takes no VolumeAttributesClass")
	}
	if err := c.checkCapabilities(request.GetVolumeCapabilities()); err != nil {
		return nil, err
	}
	parameters, err := volume.ParseParameters(request.GetParameters())
	if err != nil {
		return nil, err
	}
	fileSystem, err := c.fileSystem(parameters.FileSystem)
	if err != nil {
		return nil, err
	}
	id := volume.NewID(fileSystem.Name, request.GetName())
	source, err := sourceOf(request.GetVolumeContentSource(), id)
	if err != nil {
		return nil, err
	}
	capacity := capacityOf(request.GetCapacityRange())
	call := storeCall{fileSystem: id.FileSystem, subject: id.String(), secrets: request.GetSecrets(), createsStore: true}
	if source != nil {
		call.longWork = "clone"
	}
	size, err := withStore(ctx, c, call, func(ctx context.Context, volumes *store.Store) (int64, error) {
		if source != nil {
			return volumes.Clone(ctx, id.Name, *source, parameters, capacity, c.copies.gate(call, parameters.PerFile))
		}
		return volumes.Create(ctx, id.Name, parameters, capacity)
	})
	if err != nil {
		return nil, creationError(err)
	}
	slog.Info("created", "volume", id, "bytes", size, "claim", parameters.Claim)
	return &csi.CreateVolumeResponse{Volume: &csi.Volume{VolumeId: id.String(), CapacityBytes: size,
		ContentSource: request.GetVolumeContentSource()}}, nil
}

// sourceOf returns nil for an empty volume.
func sourceOf(given *csi.VolumeContentSource, target volume.ID) (*volume.Source, error) {
	switch {
	case given == nil:
		return nil, nil
	case given.GetSnapshot().GetSnapshotId() != "":
		return volume.ParseSource(given.GetSnapshot().GetSnapshotId(), true, target)
	case given.GetVolume().GetVolumeId() != "":
		return volume.ParseSource(given.GetVolume().GetVolumeId(), false, target)
	}
	return nil, missing("ID in its content source")
}

// After an unexpected error, the volume or the snapshot may exist. With Unavailable, the sidecar
// retries even if its object is deleted, and then deletes what it has created.
func creationError(err error) error {
	if status.Code(err) == codes.Internal {
		return status.Error(codes.Unavailable, status.Convert(err).Message())
	}
	return err
}

// A deletion gets NotFound only if the whole store is missing. Success would leave the data behind
// if the configuration has been changed by mistake.
func deletionError(err error, fileSystem string) error {
	if status.Code(err) == codes.NotFound {
		return status.Errorf(codes.FailedPrecondition, "%s; check source and directory of file system %q",
			status.Convert(err).Message(), fileSystem)
	}
	return err
}

// DeleteVolume succeeds only when the files are gone. Until then Kubernetes keeps the
// PersistentVolume and retries with the Secret, so a deletion outlives timeouts and controllers.
func (c *Controller) DeleteVolume(ctx context.Context, request *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	if request.GetVolumeId() == "" {
		return nil, missing("volume ID")
	}
	id, provisioned := volume.ParseID(request.GetVolumeId())
	if !provisioned {
		slog.Info("not a provisioned volume; nothing is deleted", "volume", request.GetVolumeId())
		return &csi.DeleteVolumeResponse{}, nil
	}
	call := storeCall{fileSystem: id.FileSystem, subject: id.String(), secrets: request.GetSecrets(), longWork: "delete"}
	_, err := withStore(ctx, c, call, func(ctx context.Context, volumes *store.Store) (any, error) {
		return nil, volumes.Delete(ctx, id.Name)
	})
	if err != nil {
		return nil, deletionError(err, id.FileSystem)
	}
	slog.Info("deleted", "volume", id)
	return &csi.DeleteVolumeResponse{}, nil
}

// ControllerExpandVolume implements csi.ControllerServer. Mounts see the new quota by themselves.
func (c *Controller) ControllerExpandVolume(ctx context.Context, request *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	capacity := capacityOf(request.GetCapacityRange())
	id, provisioned := volume.ParseID(request.GetVolumeId())
	switch {
	case request.GetVolumeId() == "":
		return nil, missing("volume ID")
	case capacity == volume.Capacity{}:
		return nil, missing("capacity range")
	case !provisioned:
		return nil, status.Errorf(codes.NotFound, "volume %q was not provisioned by this driver; "+
			"change the quota of a static volume with tfs setquota", request.GetVolumeId())
	}
	call := storeCall{fileSystem: id.FileSystem, subject: id.String(), secrets: request.GetSecrets()}
	size, err := withStore(ctx, c, call, func(ctx context.Context, volumes *store.Store) (int64, error) {
		return volumes.Expand(ctx, id.Name, capacity)
	})
	if err != nil {
		return nil, err
	}
	slog.Info("expanded", "volume", id, "bytes", size)
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: size}, nil
}

// ValidateVolumeCapabilities implements csi.ControllerServer.
func (c *Controller) ValidateVolumeCapabilities(ctx context.Context, request *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	switch {
	case request.GetVolumeId() == "":
		return nil, missing("volume ID")
	case len(request.GetVolumeCapabilities()) == 0:
		return nil, missing("volume capabilities")
	}
	config, err := volume.LoadConfig(c.ConfigFile, c.ClientOptions)
	if err != nil {
		return nil, err
	}
	location, err := config.Locate(request.GetVolumeId(), request.GetVolumeContext())
	if err != nil {
		return nil, err
	}
	_, err = withClient(ctx, c, request.GetVolumeId(), location.FileSystem, request.GetSecrets(),
		func(_ context.Context, shared mounts.Shared) (int64, error) {
			directory, err := shared.Open(location.Path)
			if err != nil {
				return 0, err
			}
			return 0, directory.Close()
		})
	if err != nil {
		return nil, err
	}
	if err := c.checkCapabilities(request.GetVolumeCapabilities()); status.Code(err) == codes.Unavailable {
		return nil, err
	} else if err != nil {
		return &csi.ValidateVolumeCapabilitiesResponse{Message: status.Convert(err).Message()}, nil
	}
	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{
		VolumeContext: request.GetVolumeContext(), VolumeCapabilities: request.GetVolumeCapabilities()}}, nil
}

func (c *Controller) fileSystem(name string) (volume.FileSystem, error) {
	config, err := volume.LoadConfig(c.ConfigFile, c.ClientOptions)
	if err != nil {
		return volume.FileSystem{}, err
	}
	return config.Find(name)
}

func (c *Controller) checkCapabilities(capabilities []*csi.VolumeCapability) error {
	for _, capability := range capabilities {
		if _, err := mountOptions(capability, nil, c.ClientOptions); err != nil {
			return err
		}
	}
	return nil
}

func capacityOf(given *csi.CapacityRange) volume.Capacity {
	return volume.Capacity{RequiredBytes: given.GetRequiredBytes(), LimitBytes: given.GetLimitBytes()}
}
