package tasks

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"syscall"

	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

// adopt makes the key's object the origin of a file without one, if their bytes are equal.
func (r *Runner) adopt(ctx context.Context, t *Task, bucket *store.Bucket, file protocol.File, key string) (adopted bool, err error) {
	if file.Origin.ETag != "" || file.Released || file.Sealed {
		return false, nil
	}
	adopted, err = store.Persist(ctx, store.RefreshAttempts, func() (bool, error) {
		object, err := bucket.Head(ctx, t.Rank, key, "")
		if err != nil || object.ETag == "" || object.SizeBytes != file.SizeBytes {
			return false, err
		}
		return r.adoptIfEqual(ctx, t, bucket, file.Inode, object)
	})
	hasChanged := errors.Is(err, syscall.EBUSY) || errors.Is(err, syscall.ECANCELED) || errors.Is(err, syscall.ESTALE) || errors.Is(err, io.EOF)
	if hasChanged || lacksRequest(err) {
		return false, nil
	}
	return adopted, err
}

func (r *Runner) adoptIfEqual(ctx context.Context, t *Task, bucket *store.Bucket, inode uint64, object store.Object) (bool, error) {
	request := adoptionOf(bucket, object, rand.Uint64()|1)
	request.Begins = true
	if _, err := r.cluster.Call(inode, protocol.Request{Adopt: request}); err != nil {
		return false, err
	}
	isEqual := false
	data, err := r.cluster.Open(inode, false)
	if err == nil {
		defer data.Close()
		isEqual, err = bucket.Equals(ctx, t.Rank, object, data)
	}
	request.Begins, request.IsEqual = false, isEqual && err == nil
	_, endErr := r.cluster.Call(inode, protocol.Request{Adopt: request})
	return endErr == nil, cmp.Or(err, endErr)
}

func adoptionOf(bucket *store.Bucket, object store.Object, attempt uint64) *protocol.Adopt {
	return &protocol.Adopt{Origin: originOf(bucket, object), Attempt: attempt, MtimeSeconds: max(object.Modified.Unix(), 0)}
}
