package driver

import (
	"context"
	"log/slog"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/locks"
	"trainfs/deploy/csi/internal/mounts"
	"trainfs/deploy/csi/internal/store"
	"trainfs/deploy/csi/internal/volume"
)

// callsMax limits the running calls of each file system, so that a hung one cannot use up the threads.
const callsMax = 256

// Controller is the CSI controller service. It reads the configuration for each call.
type Controller struct {
	csi.UnimplementedControllerServer
	ConfigFile    string
	ClientOptions volume.ClientOptions
	TfsProgram    string
	Pool          *mounts.Pool

	volumes locks.Set
	mutex   sync.Mutex
	calls   map[string]int // By file system.
}

// ControllerGetCapabilities implements csi.ControllerServer.
func (*Controller) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	reply := &csi.ControllerGetCapabilitiesResponse{}
	for _, kind := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME,
		csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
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
	case request.GetVolumeContentSource() != nil:
		return nil, status.Error(codes.InvalidArgument, "trainfs has no snapshots or clones; remove dataSource from the claim")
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
	size, err := c.withStore(ctx, id, request.GetSecrets(), true, func(ctx context.Context, volumes *store.Store) (int64, error) {
		return volumes.Create(ctx, id.Name, parameters, capacityOf(request.GetCapacityRange()))
	})
	if status.Code(err) == codes.Internal {
		// The volume may exist. With this code the provisioner retries even if the claim is deleted,
		// and then deletes the volume.
		return nil, status.Error(codes.Unavailable, status.Convert(err).Message())
	} else if err != nil {
		return nil, err
	}
	slog.Info("created", "volume", id, "bytes", size, "claim", parameters.Claim)
	return &csi.CreateVolumeResponse{Volume: &csi.Volume{VolumeId: id.String(), CapacityBytes: size}}, nil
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
	_, err := c.withStore(ctx, id, request.GetSecrets(), false, func(ctx context.Context, volumes *store.Store) (int64, error) {
		return 0, volumes.Delete(ctx, id.Name)
	})
	if status.Code(err) == codes.NotFound {
		// Success would leave the data behind if the configuration has been changed by mistake.
		return nil, status.Errorf(codes.FailedPrecondition, "%s; check source and directory of file system %q",
			status.Convert(err).Message(), id.FileSystem)
	} else if err != nil {
		return nil, err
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
	size, err := c.withStore(ctx, id, request.GetSecrets(), false, func(ctx context.Context, volumes *store.Store) (int64, error) {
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
	_, err = c.withClient(ctx, request.GetVolumeId(), location.FileSystem, request.GetSecrets(),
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

// withStore runs work, which returns a size, on the store that has the volume.
func (c *Controller) withStore(ctx context.Context, id volume.ID, secrets map[string]string, create bool,
	work func(context.Context, *store.Store) (int64, error)) (int64, error) {
	fileSystem, err := c.fileSystem(id.FileSystem)
	if err != nil {
		return 0, err
	}
	return c.withClient(ctx, id.String(), fileSystem, secrets, func(ctx context.Context, shared mounts.Shared) (int64, error) {
		if key, err := shared.Key(); err != nil {
			return 0, err
		} else if key.Role != "" && key.Role != "admin" {
			return 0, status.Errorf(codes.PermissionDenied,
				"the controller needs an admin key to set quotas, but its Secret has the %s key %q", key.Role, key.Name)
		}
		var size int64
		err := store.RetryStale(func() error {
			volumes, err := store.Open(shared, c.TfsProgram, fileSystem.Directory, create)
			if err != nil {
				return err
			}
			defer volumes.Close()
			size, err = work(ctx, volumes)
			return err
		})
		return size, err
	})
}

// withClient runs work under the lock of the volume, with the file system mounted.
func (c *Controller) withClient(ctx context.Context, volumeID string, fileSystem volume.FileSystem, secrets map[string]string,
	work func(context.Context, mounts.Shared) (int64, error)) (int64, error) {
	key, err := keyFrom(secrets)
	if err != nil {
		return 0, err
	}
	return exclusively(ctx, &c.volumes, volumeID, func(ctx context.Context) (int64, error) {
		defer c.countCalls(fileSystem.Name, -1)
		if c.countCalls(fileSystem.Name, 1) > callsMax {
			return 0, status.Errorf(codes.Unavailable, "%d calls are already running on file system %q", callsMax, fileSystem.Name)
		}
		// The controller reads no file data, and its operations must be durable when they return, so
		// it does not use the file system's mount options.
		shared, err := acquire(ctx, c.Pool, fileSystem.Source, []string{"memory_cache=0", "entry_cache=65536"}, key)
		if err != nil {
			return 0, err
		}
		defer c.Pool.Release(shared)
		return work(ctx, shared)
	})
}

func (c *Controller) countCalls(fileSystem string, change int) int {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.calls == nil {
		c.calls = map[string]int{}
	}
	c.calls[fileSystem] += change
	return c.calls[fileSystem]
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
