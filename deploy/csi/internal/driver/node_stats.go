package driver

import (
	"context"
	"log/slog"
	"math"
	"os"
	"path"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/mounts"
	"trainfs/deploy/csi/internal/volume"
)

// NodeGetVolumeStats reports what df shows in the volume: its quota, if it has one. A
// volume that does not work has an abnormal condition instead.
func (n *Node) NodeGetVolumeStats(ctx context.Context, request *csi.NodeGetVolumeStatsRequest) (*csi.NodeGetVolumeStatsResponse, error) {
	switch {
	case request.GetVolumeId() == "":
		return nil, missing("volume ID")
	case request.GetVolumePath() == "":
		return nil, missing("volume path")
	}
	mount, err := findPublished(request.GetVolumeId(), request.GetVolumePath())
	if err != nil {
		return nil, err
	}
	space, err := n.statfs(ctx, mount)
	if err != nil {
		// A kubelet that does not read the condition logs only that the usage is missing.
		message := problemOf(err).describe()
		slog.Warn("the volume does not work", "volume", request.GetVolumeId(), "path", mount.Point, "error", message)
		return withCondition(&csi.NodeGetVolumeStatsResponse{}, true, message), nil
	}
	usage := func(unit csi.VolumeUsage_Unit, scale, total, free, available uint64) *csi.VolumeUsage {
		scaled := func(count uint64) int64 { return int64(min(count, math.MaxInt64/scale) * scale) }
		return &csi.VolumeUsage{Unit: unit, Total: scaled(total), Used: scaled(total - min(total, free)), Available: scaled(available)}
	}
	return withCondition(&csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{
		usage(csi.VolumeUsage_BYTES, uint64(max(space.Frsize, 1)), space.Blocks, space.Bfree, space.Bavail),
		usage(csi.VolumeUsage_INODES, 1, space.Files, space.Ffree, space.Ffree),
	}}, false, "the volume works"), nil
}

// NodeGetVolumeHealth reports whether the volume's client runs and reaches its metadata server.
func (n *Node) NodeGetVolumeHealth(ctx context.Context, request *csi.NodeGetVolumeHealthRequest) (*csi.NodeGetVolumeHealthResponse, error) {
	if request.GetVolumeId() == "" {
		return nil, missing("volume ID")
	}
	mount, err := findPublished(request.GetVolumeId(), request.GetVolumePublishPath())
	if err != nil {
		return nil, err
	}
	health := &csi.VolumeHealth{VolumeId: request.GetVolumeId()}
	if _, err := n.statfs(ctx, mount); err != nil {
		found := problemOf(err)
		health.HealthStatuses = append(health.HealthStatuses, &csi.VolumeHealth_VolumeHealthEntry{
			Status: csi.VolumeHealthErrorType_INACCESSIBLE, Reason: found.reason, Message: found.message})
	}
	return &csi.NodeGetVolumeHealthResponse{VolumeHealth: health}, nil
}

func (n *Node) statfs(ctx context.Context, mount *mounts.Mount) (unix.Statfs_t, error) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	return exclusively(ctx, &n.queries, mount.Point, func(context.Context) (unix.Statfs_t, error) {
		var space unix.Statfs_t
		err := unix.Statfs(mount.Point, &space)
		for err == unix.EINTR {
			err = unix.Statfs(mount.Point, &space)
		}
		if err == unix.ECONNABORTED {
			err = unix.ENOTCONN // The client has exited during the call.
		}
		return space, os.NewSyscallError("statfs", err)
	})
}

// findPublished returns the mount at target. Without a target, it finds any mount of a provisioned volume.
func findPublished(volumeID, target string) (*mounts.Mount, error) {
	if target != "" {
		if mount, err := mounts.Find(target); mount != nil || err != nil {
			return mount, asStatus(err)
		}
	} else if id, provisioned := volume.ParseID(volumeID); provisioned {
		table, err := mounts.ReadTable()
		if err != nil {
			return nil, asStatus(err)
		}
		for _, mount := range table {
			if strings.HasSuffix(mount.Root, path.Join("/", id.Name, volume.DataDirectory)) {
				return &mount, nil
			}
		}
	}
	return nil, status.Errorf(codes.NotFound, "volume %q is not mounted at %q", volumeID, target)
}
