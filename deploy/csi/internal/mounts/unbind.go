package mounts

import (
	"log/slog"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/client"
)

const lossesShownMax = 10

// Unbind removes a volume's mount once the servers have all changes of its client. After an error
// with the code DataLoss the mount is gone, so the next call succeeds.
func (p *Pool) Unbind(target string) error {
	bind, err := Find(target)
	if err != nil {
		return err
	}
	if bind == nil {
		return Remove(target)
	}
	shared, found, err := p.Serving(bind)
	if err != nil {
		return err
	}
	if !found {
		return Remove(target)
	}
	p.mutex.Lock()
	p.users[shared]++
	p.mutex.Unlock()
	defer p.Release(shared)
	// A reader must not wait for the changes of other pods.
	if !bind.ReadOnly {
		if err := client.Drain(shared.MountPoint()); err != nil {
			return err
		}
	}
	if err := Remove(target); err != nil {
		return err
	}
	// A loss may belong to another pod, whose calls must still fail for it.
	table, err := ReadTable()
	if err != nil || table.hasBindsOf(shared) {
		return err
	}
	losses, err := client.TakeLosses(shared.MountPoint())
	if err != nil || len(losses) == 0 {
		return err
	}
	slog.Error("changes were lost", "target", target, "changes", losses)
	return status.Errorf(codes.DataLoss, "the volume is unmounted, but its client has lost changes, including %s",
		strings.Join(losses[:min(len(losses), lossesShownMax)], ", "))
}

func (t Table) hasBindsOf(shared Shared) bool {
	root := t.at(shared.MountPoint())
	return root != nil && slices.ContainsFunc(t, func(mount Mount) bool {
		return mount.device == root.device && mount.Point != root.Point
	})
}
