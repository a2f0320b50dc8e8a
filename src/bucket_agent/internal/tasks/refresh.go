package tasks

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"trainfs/bucket_agent/internal/keys"
	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

const (
	parallelHeads     = 16
	linkCheckInterval = 100 * time.Millisecond
)

type refresh struct {
	*Runner
	task       *Task
	bucket     *store.Bucket
	link       protocol.Link
	top        protocol.Stat
	versioning store.Versioning
	unchanged  atomic.Int64 // files
	walkers    atomic.Int64 // the calls of pruneFolder in flight

	mutex         sync.Mutex
	linkCheckedAt time.Time
	overQuota     []entry
}

func (r *Runner) findLink(bucket string) (protocol.Link, error) {
	status, err := protocol.FetchStatus(r.cluster)
	if err != nil {
		return protocol.Link{}, err
	}
	r.stores.status.Store(&status)
	link, isLinked := linkOf(&status, bucket)
	if !isLinked {
		return link, fail(syscall.ENOENT, "bucket %s is not linked to a directory", bucket)
	}
	return link, nil
}

func (r *Runner) refresh(ctx context.Context, t *Task, bucket *store.Bucket) (err error) {
	f := &refresh{Runner: r, task: t, bucket: bucket, linkCheckedAt: time.Now()}
	if f.link, err = r.findLink(bucket.Name); err != nil {
		return err
	}
	if err := r.checkStore(ctx, t.Rank, bucket, f.link); err != nil {
		return err
	}
	if f.top, err = r.cluster.Stat(f.link.Directory); err != nil {
		return fail(syscall.ENOENT, "bucket %s: cannot find the linked directory (%v); unlink the bucket, and link it again", bucket.Name, err)
	}
	if err := f.update(ctx); err != nil {
		return err
	}
	if err := f.importOverQuota(ctx); err != nil {
		return err
	}
	progress := t.Snapshot()
	if f.link.Endpoint == "" && f.unchanged.Load() > progress.Replaced+progress.Removed+progress.Conflicts {
		f.link.Endpoint = endpointOf(bucket) // The link is older than feature level 15.
	}
	f.link.Versioned, f.link.RefreshedSeconds = f.versioning.IsEnabled, time.Now().Unix()
	f.link.Conflicts, f.link.Skipped = progress.Conflicts, progress.Skipped
	if _, err := r.cluster.Call(protocol.MDT(0), protocol.Request{Refreshed: &f.link}); errors.Is(err, syscall.ENOENT) {
		return f.unlinked()
	} else if err != nil {
		return described(bucket, "", err)
	}
	logs.Info("refreshed %s: %s, %s created, %d replaced, %d removed, %s, %s skipped", bucket.Name,
		counted(progress.Objects, "object"), counted(progress.Created, "file"), progress.Replaced, progress.Removed,
		counted(progress.Conflicts, "conflict"), counted(progress.Skipped, "key"))
	return nil
}

func (f *refresh) head(ctx context.Context, key string) (store.Object, error) {
	return store.Persist(ctx, store.RefreshAttempts, func() (store.Object, error) { return f.bucket.Head(ctx, f.task.Rank, key, "") })
}

func (f *refresh) unlinked() error {
	return fail(syscall.ECANCELED, "bucket %s was unlinked during the refresh", f.bucket.Name)
}

// mayGoOn is called before each change.
func (f *refresh) mayGoOn(ctx context.Context) error {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	if ctx.Err() != nil || time.Since(f.linkCheckedAt) < linkCheckInterval {
		return context.Cause(ctx)
	}
	link, err := f.findLink(f.bucket.Name)
	if errors.Is(err, syscall.ENOENT) || err == nil && link.Directory != f.link.Directory {
		return f.unlinked()
	}
	if err == nil && (link.Source != f.link.Source || link.Endpoint != f.link.Endpoint) {
		return fail(syscall.ECANCELED, "bucket %s was linked again during the refresh", f.bucket.Name)
	}
	if err == nil {
		f.linkCheckedAt = time.Now()
	}
	return err
}

func (f *refresh) update(ctx context.Context) error {
	entries, err := f.cluster.ReadDir(f.top.Inode, new(uint64))
	if err != nil {
		return described(f.bucket, "", err)
	}
	if f.versioning, err = f.versioningOf(ctx, f.task, f.bucket); err != nil {
		return err
	}
	if len(entries) == 0 && f.link.RefreshedSeconds == 0 { // There is nothing to remove.
		return f.importAll(ctx, f.list)
	}
	listing, err := f.listCompletely(ctx)
	if err != nil {
		return err
	}
	counts, err := f.takeCensus(ctx, listing)
	if err != nil {
		return err
	}
	err = f.follow(ctx, listing, counts)
	// This comes after the imports, which give files the version IDs of a new store, and also after a failure.
	if counts.hasEndangered {
		err = cmp.Or(err, f.fetchLastCopies(ctx, listing))
	}
	return err
}

// follow removes first, because new files may need the names and the quota of old ones.
func (f *refresh) follow(ctx context.Context, listing *completeListing, counts *census) error {
	if !f.task.Forced {
		if err := f.checkExtent(ctx, listing, counts); err != nil {
			return err
		}
	}
	if err := f.removeGone(ctx, listing, counts); err != nil {
		return err
	}
	if err := f.pruneFolders(ctx, listing, f.top, ""); err != nil {
		return described(f.bucket, "", err)
	}
	return f.importAll(ctx, listing.again)
}

// importAll lists, sorts the keys into directories, and imports, all at the same time.
func (f *refresh) importAll(ctx context.Context, list lister) error {
	return f.importBatches(ctx, func(ctx context.Context, sorter *batcher) error {
		shadows := keys.Shadows[entry]{Emit: func(each entry, isShadowed bool) {
			if isShadowed {
				f.skip(each.Key, "other keys make it a directory")
			} else {
				sorter.add(each)
			}
		}}
		err := list(ctx, func(object store.Object) {
			if path, err := pathOf(object); err != nil {
				f.skip(object.Key, err.Error())
			} else {
				shadows.Add(object.Key, entry{object, path})
			}
		})
		if err == nil { // Otherwise the keys that are missing could make the last ones directories.
			shadows.Flush()
		}
		return err
	})
}

// importBatches imports what `produce` adds, even if that fails later.
func (f *refresh) importBatches(parent context.Context, produce func(context.Context, *batcher) error) error {
	group, ctx := errgroup.WithContext(parent)
	group.SetLimit(parallelImports)
	var marks errgroup.Group
	marks.SetLimit(parallelImports)
	mkdir := func(parent uint64, name, key string) (uint64, error) {
		return f.obtainFolder(&marks, parent, name, key)
	}
	sorter := newBatcher(f.top.Inode, mkdir, func(each batch) {
		group.Go(func() error { return f.importBatch(ctx, each) })
	})
	err := produce(ctx, sorter)
	sorter.leave(0)
	return cmp.Or(group.Wait(), marks.Wait(), err, context.Cause(parent))
}

func (f *refresh) skip(key, reason string) {
	f.task.update(func(p *protocol.Progress) { p.Skipped++ })
	f.task.note("skipped the key '%s': %s", key, reason)
}

func (f *refresh) conflict(key, reason string) {
	f.task.update(func(p *protocol.Progress) { p.Conflicts++ })
	f.task.note("conflict at '%s': %s", key, reason)
}
