package driver

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"trainfs/deploy/csi/internal/client"
	"trainfs/deploy/csi/internal/mounts"
)

const (
	healthTimeout = 10 * time.Second
	// A call on a mount without a client fails at once.
	exitTimeout = time.Second
	// Events expire after an hour by default.
	targetReportPeriod = 5 * time.Minute
	// The kubelet repeats a failed call after half a second, and a success resets its backoff.
	volumeReportPeriod = 3 * time.Second
)

// CSI 1.13 has replaced VolumeCondition with NodeGetVolumeHealth, and reserves its numbers. Kubelets
// that were built with an earlier version know only VolumeCondition.
const (
	volumeConditionCapability csi.NodeServiceCapability_RPC_Type = 4

	volumeConditionField protowire.Number = 2 // Of NodeGetVolumeStatsResponse.
	abnormalField        protowire.Number = 1 // Of VolumeCondition, as is the next.
	messageField         protowire.Number = 2
)

// problem says why a volume does not work.
type problem struct{ reason, message string }

var clientExited = problem{"ClientExited", "the trainfs client of this volume has exited; recreate the pod"}

func (p problem) describe() string { return p.reason + ": " + p.message }

// problemOf explains an error of Node.statfs.
func problemOf(err error) problem {
	switch status.Code(err) {
	case codes.Unavailable:
		return clientExited
	case codes.DeadlineExceeded, codes.Aborted:
		return problem{"NotResponding", "the file system does not respond; check `tfs health`"}
	case codes.PermissionDenied:
		return problem{"AccessDenied", "the servers refuse the key; it may be revoked or expired"}
	}
	return problem{"Error", status.Convert(err).Message()}
}

func withCondition(reply *csi.NodeGetVolumeStatsResponse, abnormal bool, message string) *csi.NodeGetVolumeStatsResponse {
	condition := protowire.AppendVarint(protowire.AppendTag(nil, abnormalField, protowire.VarintType), protowire.EncodeBool(abnormal))
	condition = protowire.AppendString(protowire.AppendTag(condition, messageField, protowire.BytesType), message)
	reply.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, volumeConditionField, protowire.BytesType), condition))
	return reply
}

// exitReports limits how often NodePublishVolume fails for a dead mount. The kubelet has one backoff
// for all pods of a volume, so failures in a row would keep new pods from getting a working mount.
// It is safe for concurrent use, and stores only the reports of the last period.
type exitReports struct {
	mutex            sync.Mutex
	volumes, targets map[string]time.Time // When the next report is due.
}

// isDue also records the report.
func (r *exitReports) isDue(volumeID, target string, now time.Time) bool {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if now.Before(r.volumes[volumeID]) || now.Before(r.targets[target]) {
		return false
	}
	if r.volumes == nil {
		r.volumes, r.targets = map[string]time.Time{}, map[string]time.Time{}
	}
	isPast := func(_ string, due time.Time) bool { return due.Before(now) }
	maps.DeleteFunc(r.volumes, isPast)
	maps.DeleteFunc(r.targets, isPast)
	r.volumes[volumeID], r.targets[target] = now.Add(volumeReportPeriod), now.Add(targetReportPeriod)
	return true
}

// hasExited is false for a client that only hangs or restarts.
func (n *Node) hasExited(ctx context.Context, mount *mounts.Mount) bool {
	ctx, cancel := context.WithTimeout(ctx, exitTimeout)
	defer cancel()
	exited, _ := exclusively(ctx, &n.queries, "the client of "+mount.Point, func(context.Context) (bool, error) {
		return client.Probe(mount.Point) == unix.ENOTCONN, nil
	})
	return exited
}
