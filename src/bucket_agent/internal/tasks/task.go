// Package tasks does the work of each kind of task. docs/design/buckets.md has the rules.
package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"

	"trainfs/bucket_agent/internal/limit"
	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

// Settings never change. A reload of the configuration makes new ones.
type Settings struct {
	Buckets                     map[string]*store.Bucket
	HighWatermark, LowWatermark float64
}

// Runner has what the tasks of an agent share. Thread-safe.
type Runner struct {
	cluster protocol.Cluster
	space   spaceState
	status  sharedStatus
	stores  storeChecks
	probed  lastProbe
	fills   fillBatches
}

func NewRunner(cluster protocol.Cluster) *Runner {
	return &Runner{cluster: cluster, space: spaceState{reclaiming: limit.New(1, 0)}}
}

// Task is a running task. Snapshot may be called while it runs.
type Task struct {
	protocol.Task
	Rank     limit.Rank
	Settings *Settings

	mutex    sync.Mutex
	progress protocol.Progress
}

func (t *Task) Snapshot() protocol.Progress {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	progress := t.progress
	progress.Notes = slices.Clone(progress.Notes)
	return progress
}

func (t *Task) update(change func(*protocol.Progress)) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	change(&t.progress)
}

func (t *Task) addBytes(count int64) { t.update(func(p *protocol.Progress) { p.Bytes += count }) }

// note reports and logs the first NotesMax notes. The level `debug` logs the others.
func (t *Task) note(format string, args ...any) {
	text := Shortened(fmt.Sprintf(format, args...))
	t.update(func(p *protocol.Progress) {
		if len(p.Notes) < protocol.NotesMax {
			p.Notes = append(p.Notes, text)
			logs.Info("%s of %s: %s", t.Kind, t.Bucket, text)
		} else {
			logs.Debug("%s of %s: %s", t.Kind, t.Bucket, text)
		}
	})
}

// Shortened returns text that fits into a note or a message.
func Shortened(text string) string {
	text = logs.Printable(text)
	if len(text) <= protocol.NoteBytesMax {
		return text
	}
	const half = protocol.NoteBytesMax/2 - 2
	return strings.ToValidUTF8(text[:half]+"..."+text[len(text)-half:], "")
}

func counted(count int64, noun string) string {
	if count != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", count, noun)
}

func fail(errno syscall.Errno, format string, args ...any) error {
	return protocol.Error{Errno: errno, Message: fmt.Sprintf(format, args...)}
}

// errElsewhere returns a task to the queue for another agent.
var errElsewhere = errors.New("this agent does not have that bucket")

// Outcome says how to report the result of Run. A command that works on a whole bucket fails at
// once, instead of waiting for the bucket.
func Outcome(kind protocol.TaskKind, err error) (errno syscall.Errno, retry bool) {
	if err == nil {
		return 0, false
	}
	if remote, found := errors.AsType[*store.Error](err); found {
		return remote.Errno(), kind.IsForFile() && remote.Reason == store.Unavailable
	}
	if errno, found := errors.AsType[syscall.Errno](err); found {
		return errno, errno == syscall.EAGAIN && kind.IsForFile()
	}
	return syscall.EIO, errors.Is(err, errElsewhere)
}

func (r *Runner) Run(ctx context.Context, t *Task) error {
	if t.Kind == protocol.Export {
		return r.export(ctx, t)
	}
	bucket := t.Settings.Buckets[t.Bucket]
	if bucket == nil {
		return fmt.Errorf("bucket %s: %w", t.Bucket, errElsewhere)
	}
	if problem, standsBy := r.StoreProblem(bucket); standsBy {
		return fmt.Errorf("%s: %w", problem, errElsewhere)
	}
	switch t.Kind {
	case protocol.Restore:
		return r.restore(ctx, t, bucket)
	case protocol.Release:
		return r.release(ctx, t.Rank, bucket, t.File)
	case protocol.Probe:
		return r.probe(ctx, t, bucket)
	case protocol.Refresh:
		return r.refresh(ctx, t, bucket)
	case protocol.Reclaim:
		return r.reclaim(ctx, t, bucket)
	}
	return fail(syscall.EOPNOTSUPP, "this agent does not know tasks of the kind %s; upgrade it", t.Kind)
}

func objectOf(origin protocol.Origin) store.Object {
	return store.Object{Key: origin.Key, Version: origin.Version, ETag: origin.ETag, SizeBytes: origin.SizeBytes}
}

func originOf(bucket *store.Bucket, object store.Object) protocol.Origin {
	return protocol.Origin{Bucket: bucket.Name, Key: object.Key, Version: object.Version, ETag: object.ETag, SizeBytes: object.SizeBytes}
}

// described adds the bucket and the key to an error of the file system.
func described(bucket *store.Bucket, key string, err error) error {
	if _, isRemote := errors.AsType[*store.Error](err); err == nil || isRemote {
		return err
	}
	return fmt.Errorf("%s: %w", bucket.Describe(key), err)
}

// scan passes each page of the bucket's files on all MDTs to `visit`.
func (r *Runner) scan(ctx context.Context, bucket, lists string, visit func([]protocol.File)) error {
	return r.scanPool(ctx, bucket, lists, "", visit)
}

func (r *Runner) scanPool(ctx context.Context, bucket, lists, pool string, visit func([]protocol.File)) error {
	status, err := protocol.FetchStatus(r.cluster)
	if err != nil {
		return err
	}
	for _, mdt := range status.Status.MDTs {
		for after := uint64(0); ; {
			page, err := r.cluster.Call(protocol.MDT(mdt), protocol.Request{Scan: &protocol.Scan{Bucket: bucket, After: after, Lists: lists, Pool: pool}})
			if err == nil {
				err = context.Cause(ctx)
			}
			if err != nil {
				return err
			}
			visit(page.Files)
			if after = page.Next; after == 0 {
				break
			}
		}
	}
	return nil
}
