package tasks

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

// A corrupt download that nobody has read is repeated, up to this many attempts.
const downloadsMax = 3

// noReaders is part of a store.Sink that nobody reads before the download ends.
type noReaders struct{}

func (noReaders) Wanted() []store.Range { return nil }
func (noReaders) IsAwaited() bool       { return false }

type memorySink struct {
	noReaders
	data []byte
}

var memorySinks = sync.Pool{New: func() any { return new(memorySink) }}

func (m *memorySink) WriteAt(data []byte, offset int64) (int, error) {
	return copy(m.data[offset:], data), nil
}

func (m *memorySink) ReadAt(data []byte, offset int64) (int, error) {
	return bytes.NewReader(m.data).ReadAt(data, offset)
}

// fill downloads the task's object, and gives the data to its released file.
func (r *Runner) fill(ctx context.Context, t *Task, bucket *store.Bucket) error {
	wasRead, err := r.fillOnce(ctx, t, bucket)
	for attempt := 1; errors.Is(err, store.ErrCorrupt) && !wasRead && attempt < downloadsMax; attempt++ {
		logs.Warning("%v; retrying", err)
		wasRead, err = r.fillOnce(ctx, t, bucket)
	}
	switch {
	case errors.Is(err, syscall.ENOSPC):
		r.space.fullAt.Store(new(time.Now()))
	case errors.Is(err, syscall.ESTALE):
		logs.Debug("%s: the restore is no longer needed", bucket.Describe(t.File.Origin.Key))
		return nil
	case errors.Is(err, syscall.EIO): // The agent may have lost its session, which must not fail a reader.
		logs.Warning("%s: cannot write the restored data: %v; retrying", bucket.Describe(t.File.Origin.Key), err)
		return fail(syscall.EAGAIN, "cannot write the restored data: %v", err)
	}
	return err
}

// fillOnce creates the unnamed file while the first requests are in flight. While the bucket has a
// problem it waits for data first, so that retries cost the MDS nothing.
func (r *Runner) fillOnce(ctx context.Context, t *Task, bucket *store.Bucket) (wasRead bool, err error) {
	t.update(func(p *protocol.Progress) { p.Bytes = 0 })
	target := &unnamedFile{cluster: r.cluster, task: t}
	defer target.close()
	switch isReachable := bucket.Problem() == ""; {
	case isReachable && r.space.wasFullLately():
		// The OSTs report their space late, so only a write shows whether a download would be in vain.
		if err := target.claim(ctx); err != nil {
			return false, err
		}
	case t.File.Origin.SizeBytes <= batchedBytesMax:
		return false, r.fillSmall(ctx, t, bucket, target)
	case isReachable:
		go target.open() //nolint:errcheck // Each later use returns the error.
	}
	var sink store.Sink = target
	if t.File.SizeBytes > verifiedFirstBytesMax && !bucket.VerifyBeforeRead {
		shared := share(ctx, target)
		defer func() { wasRead = shared.end() }()
		sink = shared
	}
	if err := bucket.Download(ctx, t.Rank, objectOf(t.File.Origin), sink); err != nil {
		return false, err
	}
	return false, target.commit()
}

// fillSmall uses `target` only if the file cannot be part of a batch.
func (r *Runner) fillSmall(ctx context.Context, t *Task, bucket *store.Bucket, target *unnamedFile) error {
	origin := t.File.Origin
	sink := memorySinks.Get().(*memorySink)
	sink.data = slices.Grow(sink.data[:0], int(origin.SizeBytes))[:origin.SizeBytes]
	if err := bucket.Download(ctx, t.Rank, objectOf(origin), sink); err != nil {
		return err
	}
	object := protocol.Downloaded{Inode: t.File.Inode, Origin: origin, Data: sink.data}
	if r.fills.store(ctx, r.cluster, object, t.Urgency == protocol.Reader) {
		memorySinks.Put(sink)
		t.addBytes(origin.SizeBytes)
		return nil
	}
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if _, err := target.WriteAt(sink.data, 0); err != nil {
		return err
	}
	return target.commit()
}
