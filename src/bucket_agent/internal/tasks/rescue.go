package tasks

// A lifecycle rule may erase any version but the current one. These functions fetch the data that must outlive that.

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"syscall"

	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

// lacksRequest is true if the feature level is too low for the request, or the MDS too old to know it.
func lacksRequest(err error) bool {
	return errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.EINVAL)
}

// restoreFor restores another file than the task's own.
func (r *Runner) restoreFor(ctx context.Context, t *Task, bucket *store.Bucket, file protocol.File) error {
	restore := protocol.Task{Kind: protocol.Restore, Urgency: protocol.Command, Bucket: bucket.Name, File: file}
	return r.restore(ctx, &Task{Task: restore, Rank: t.Rank, Settings: t.Settings}, bucket)
}

// rescue restores a released file unless its version is the current one.
func (r *Runner) rescue(ctx context.Context, t *Task, bucket *store.Bucket, file protocol.File) (rescued bool, err error) {
	return store.Persist(ctx, store.RefreshAttempts, func() (bool, error) {
		if isCurrent, err := bucket.IsCurrent(ctx, t.Rank, objectOf(file.Origin)); isCurrent || err != nil {
			return false, err
		}
		err := r.restoreFor(ctx, t, bucket, file)
		return err == nil, err
	})
}

// askAllMDTs passes each page of each MDT's reply to `visit`.
func (r *Runner) askAllMDTs(request protocol.Overwrite, visit func(protocol.Reply) error) error {
	status, err := r.status.fetch(r.cluster)
	if err != nil {
		return err
	}
	lacking := 0
	for _, mdt := range status.Status.MDTs {
		for request.After = 0; ; {
			page, err := r.cluster.Call(protocol.MDT(mdt), protocol.Request{Overwrite: &request})
			if lacksRequest(err) {
				lacking++
				break
			}
			if err == nil {
				err = visit(page)
			}
			if err != nil {
				return err
			}
			if request.After = page.Next; page.Next == 0 {
				break
			}
		}
	}
	if lacking != 0 && lacking != len(status.Status.MDTs) {
		return fail(syscall.EAGAIN, "not all MDTs have reached feature level 15 yet; try again")
	}
	return nil
}

// isOwnExport says whether this cluster has uploaded that version. The object must be from a HEAD request.
func (r *Runner) isOwnExport(bucket *store.Bucket, object store.Object) (isOwn bool, err error) {
	id, err := strconv.ParseUint(object.Metadata[exportIDName], 16, 64)
	if err != nil {
		return false, nil
	}
	err = r.askAllMDTs(protocol.Overwrite{Origin: originOf(bucket, object), ExportID: id}, func(page protocol.Reply) error {
		isOwn = isOwn || page.Own
		return nil
	})
	return isOwn, err
}

// protectOthers pins and restores the other files of a version that the export will overwrite. It returns the check
// for the moment before the overwrite. That restores nothing, because the upload holds memory by then.
func (e *export) protectOthers(ctx context.Context, present store.Object, isOwn bool) (check func() error, err error) {
	request := protocol.Overwrite{Origin: originOf(e.bucket, present), Pins: true, PinsSnapshots: isOwn, Except: e.task.File.Inode}
	err = e.askAllMDTs(request, func(page protocol.Reply) error {
		for _, file := range page.Files {
			if err := e.restoreFor(ctx, e.task, e.bucket, file); err != nil {
				return fmt.Errorf("the object stays, because it is the only copy of the released file with inode %#x, which cannot be loaded: %w", file.Inode, err)
			}
		}
		return nil
	})
	return func() error {
		return e.askAllMDTs(request, func(page protocol.Reply) error {
			if len(page.Files) > 0 {
				return fail(syscall.EAGAIN, "another released file needs the object that the export would overwrite")
			}
			return nil
		})
	}, err
}
