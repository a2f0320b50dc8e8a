package driver

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/locks"
	"trainfs/deploy/csi/internal/mounts"
	"trainfs/deploy/csi/internal/volume"
)

const rotationTimeout = 30 * time.Second

// Pods usually run as root, which quotas would otherwise exempt.
var nodeDefaults = []string{"root_quota"}

// Node is the CSI node service. It has no staging step: a volume is a bind mount of a directory of
// a shared client.
type Node struct {
	csi.UnimplementedNodeServer
	ID            string
	ConfigFile    string
	ClientOptions volume.ClientOptions
	Pool          *mounts.Pool

	targets locks.Set
	// queries is apart from targets, so that a hung statfs does not prevent the unmount.
	queries locks.Set
	reports exitReports
}

// NodeGetInfo implements csi.NodeServer.
func (n *Node) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: n.ID}, nil
}

// NodeGetCapabilities implements csi.NodeServer.
func (*Node) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	reply := &csi.NodeGetCapabilitiesResponse{}
	for _, kind := range []csi.NodeServiceCapability_RPC_Type{
		csi.NodeServiceCapability_RPC_GET_VOLUME_STATS,
		csi.NodeServiceCapability_RPC_GET_VOLUME_HEALTH,
		volumeConditionCapability,
	} {
		reply.Capabilities = append(reply.Capabilities, &csi.NodeServiceCapability{
			Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: kind}}})
	}
	return reply, nil
}

// publication is a checked NodePublishVolumeRequest.
type publication struct {
	volumeID string
	target   string
	location volume.Location
	options  volume.MountOptions
	key      []byte
}

// source is what the volume's client mounts.
func (p publication) source() string {
	if p.options.IsSnapshot() {
		return p.location.FileSystem.Source + p.location.Path
	}
	return p.location.FileSystem.Source
}

// pathIn returns the volume's directory in the client's mount.
func (p publication) pathIn(shared mounts.Shared) (string, error) {
	below, err := shared.Below(p.location.Path)
	if p.options.IsSnapshot() {
		below = "/"
	}
	return below, err
}

// NodePublishVolume implements csi.NodeServer. The kubelet repeats the call for running pods, with
// the present content of the Secret.
func (n *Node) NodePublishVolume(ctx context.Context, request *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	if err := checkTarget(request.GetVolumeId(), request.GetTargetPath()); err != nil {
		return nil, err
	}
	if request.GetVolumeCapability() == nil {
		return nil, missing("volume capability")
	}
	wanted, err := n.parsePublication(request)
	if err != nil {
		return nil, err
	}
	return exclusively(ctx, &n.targets, wanted.target, func(ctx context.Context) (*csi.NodePublishVolumeResponse, error) {
		present, err := mounts.Find(wanted.target)
		if err != nil {
			return nil, err
		}
		if present != nil {
			return &csi.NodePublishVolumeResponse{}, n.republish(ctx, wanted, present)
		}
		if err := n.publish(ctx, wanted); err != nil {
			return nil, err
		}
		slog.Info("published", "volume", request.GetVolumeId(), "target", wanted.target)
		return &csi.NodePublishVolumeResponse{}, nil
	})
}

func (n *Node) parsePublication(request *csi.NodePublishVolumeRequest) (publication, error) {
	wanted := publication{volumeID: request.GetVolumeId(), target: filepath.Clean(request.GetTargetPath())}
	config, err := volume.LoadConfig(n.ConfigFile, n.ClientOptions)
	if err != nil {
		return wanted, err
	}
	if wanted.location, err = config.Locate(request.GetVolumeId(), request.GetVolumeContext()); err != nil {
		return wanted, err
	}
	defaults := slices.Concat(nodeDefaults, wanted.location.FileSystem.MountOptions)
	if wanted.options, err = mountOptions(request.GetVolumeCapability(), defaults, n.ClientOptions); err != nil {
		return wanted, err
	}
	wanted.options.Bind.ReadOnly = wanted.options.Bind.ReadOnly || request.GetReadonly() || wanted.options.IsSnapshot()
	wanted.key, err = keyFrom(request.GetSecrets())
	return wanted, err
}

func (n *Node) publish(ctx context.Context, wanted publication) error {
	shared, err := acquire(ctx, n.Pool, wanted.source(), wanted.options.Client, wanted.key)
	if err != nil {
		return err
	}
	defer n.Pool.Release(shared)
	below, err := wanted.pathIn(shared)
	if err != nil {
		return err
	}
	directory, err := shared.OpenBelow(below, wanted.location.Path)
	if err != nil {
		return err
	}
	defer directory.Close()
	return mounts.Bind(directory, wanted.target, wanted.options.Bind)
}

// republish needs no server. It never replaces the mount, not even a dead one: a container that
// started in between would write to the node's disk without noticing.
func (n *Node) republish(ctx context.Context, wanted publication, present *mounts.Mount) error {
	if n.hasExited(ctx, present) && n.reports.isDue(wanted.volumeID, wanted.target, time.Now()) {
		// The kubelet shows this as an event of the pod. With this code, it keeps the volume mounted.
		return status.Error(codes.Unavailable, clientExited.describe())
	}
	shared, found, err := n.Pool.Serving(present)
	if err != nil || !found {
		return err
	}
	below, err := wanted.pathIn(shared)
	if err != nil || below != present.Root || present.ReadOnly != wanted.options.Bind.ReadOnly ||
		withoutHosts(present.Source) != withoutHosts(wanted.source()) {
		return status.Errorf(codes.AlreadyExists, "%s already has directory %q of %s (read-only: %t)",
			wanted.target, present.Root, present.Source, present.ReadOnly)
	}
	ctx, cancel := context.WithTimeout(ctx, rotationTimeout)
	defer cancel()
	if err := n.Pool.RotateKey(ctx, shared, wanted.key); err != nil {
		slog.Warn("the mount keeps its key", "target", wanted.target, "error", err)
	}
	return nil
}

// withoutHosts returns FSNAME[/DIRECTORY] of HOST:/FSNAME[/DIRECTORY]. The hosts can change while a
// volume is mounted.
func withoutHosts(source string) string {
	_, rest, _ := strings.Cut(source, ":/")
	return rest
}

// NodeUnpublishVolume implements csi.NodeServer.
func (n *Node) NodeUnpublishVolume(ctx context.Context, request *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	if err := checkTarget(request.GetVolumeId(), request.GetTargetPath()); err != nil {
		return nil, err
	}
	target := filepath.Clean(request.GetTargetPath())
	return exclusively(ctx, &n.targets, target, func(context.Context) (*csi.NodeUnpublishVolumeResponse, error) {
		defer n.Pool.Sweep()
		if err := n.Pool.Unbind(target); err != nil {
			return nil, err
		}
		slog.Info("unpublished", "volume", request.GetVolumeId(), "target", target)
		return &csi.NodeUnpublishVolumeResponse{}, nil
	})
}

func checkTarget(volumeID, target string) error {
	switch {
	case volumeID == "":
		return missing("volume ID")
	case !filepath.IsAbs(target):
		return missing("absolute target path")
	}
	return nil
}
