package tasks

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"trainfs/bucket_agent/internal/keys"
	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

const (
	rememberedKeysMax = 1 << 25 // 256 MiB
	pagesAhead        = 4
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
	listed     *keys.Set

	mutex         sync.Mutex
	linkCheckedAt time.Time
}

func (r *Runner) findLink(bucket string) (protocol.Link, error) {
	status, err := protocol.FetchStatus(r.cluster)
	if err != nil {
		return protocol.Link{}, err
	}
	i := slices.IndexFunc(status.Links, func(link protocol.Link) bool { return link.Bucket == bucket })
	if i < 0 {
		return protocol.Link{}, fail(syscall.ENOENT, "bucket %s is not linked to a directory", bucket)
	}
	return status.Links[i], nil
}

// checkSource keeps a changed configuration from removing files, or exporting them to another place.
func checkSource(bucket *store.Bucket, link protocol.Link) error {
	if link.Source == "" || link.Source == bucket.URL() {
		return nil
	}
	return fail(syscall.EINVAL, "bucket %s was linked as %s, but this agent has %s for it; correct its url or, if the objects have moved there, run tfs bucket link again",
		bucket.Name, link.Source, bucket.URL())
}

func (r *Runner) refresh(ctx context.Context, t *Task, bucket *store.Bucket) (err error) {
	f := &refresh{Runner: r, task: t, bucket: bucket, listed: keys.NewSet(rememberedKeysMax)}
	if f.link, err = r.findLink(bucket.Name); err != nil {
		return err
	}
	if err := checkSource(bucket, f.link); err != nil {
		return err
	}
	if f.top, err = r.cluster.Stat(f.link.Directory); err != nil {
		return fail(syscall.ENOENT, "bucket %s: cannot find the linked directory (%v); unlink the bucket, and link it again", bucket.Name, err)
	}
	f.versioning, err = store.Persist(ctx, 1, func() (store.Versioning, error) { return bucket.Versioning(ctx, t.Rank) })
	if err != nil {
		return err
	}
	if err := f.importAll(ctx); err != nil {
		return err
	}
	if err := f.removeGone(ctx); err != nil {
		return err
	}
	progress := t.Snapshot()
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

// mayBeLastCopy is true for data that was made here and is still here.
func mayBeLastCopy(file protocol.File) bool { return file.Exported && !file.Released }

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
	if err == nil {
		f.linkCheckedAt = time.Now()
	}
	return err
}

// importAll lists, sorts the keys into directories, and imports, all at the same time.
func (f *refresh) importAll(parent context.Context) error {
	group, ctx := errgroup.WithContext(parent)
	pages := make(chan []store.Object, pagesAhead)
	var listErr error // What was listed before it is still imported.
	group.Go(func() error {
		defer close(pages)
		for listing := f.bucket.List(f.task.Rank, f.versioning.HasIDs); !listing.IsComplete; {
			var page []store.Object
			if page, listErr = listing.NextPage(ctx); listErr != nil {
				break
			}
			pages <- page
		}
		return nil
	})
	batches := make(chan batch)
	for range parallelImports {
		group.Go(func() error {
			for each := range batches {
				if err := f.importBatch(ctx, each); err != nil {
					return err
				}
			}
			return nil
		})
	}
	f.sortIntoBatches(pages, func() bool { return listErr == nil }, func(each batch) {
		select {
		case batches <- each:
		case <-ctx.Done():
		}
	})
	close(batches)
	importErr := group.Wait()
	return cmp.Or(importErr, listErr, context.Cause(parent))
}

// It calls `isComplete` after the last page.
func (f *refresh) sortIntoBatches(pages <-chan []store.Object, isComplete func() bool, send func(batch)) {
	sorter := newBatcher(f.top.Inode, func(parent uint64, name string) (uint64, error) { return f.cluster.Mkdir(parent, name, f.top) }, send)
	shadows := keys.Shadows[entry]{Emit: func(each entry, isShadowed bool) {
		if isShadowed {
			f.skip(each.Key, "other keys make it a directory")
		} else {
			sorter.add(each)
		}
	}}
	for page := range pages {
		var count, sizeBytes int64
		for _, object := range page {
			f.listed.Add(object.Key)
			if object.Key == "" || object.Key == keys.Marker {
				continue
			}
			count, sizeBytes = count+1, sizeBytes+object.SizeBytes
			switch path, err := keys.ToPath(object.Key); {
			case err != nil:
				f.skip(object.Key, err.Error())
			case path.Name == "" && object.SizeBytes > 0:
				f.skip(object.Key, "it ends with a slash, but has data")
			default:
				shadows.Add(object.Key, entry{object, path})
			}
		}
		f.task.update(func(p *protocol.Progress) { p.Objects, p.Bytes = p.Objects+count, p.Bytes+sizeBytes })
	}
	if isComplete() { // Otherwise the keys that are missing could make the last ones directories.
		shadows.Flush()
	}
	sorter.leave(0)
}

func (f *refresh) skip(key, reason string) {
	f.task.update(func(p *protocol.Progress) { p.Skipped++ })
	f.task.note("skipped the key '%s': %s", key, reason)
}

func (f *refresh) conflict(key, reason string) {
	f.task.update(func(p *protocol.Progress) { p.Conflicts++ })
	f.task.note("conflict at '%s': %s", key, reason)
}

func (f *refresh) removeGone(parent context.Context) error {
	f.listed.Seal()
	if share := f.listed.Share(); share > 1 {
		f.task.note("the bucket has more than %d objects, so each refresh checks a random 1/%d of the files for deleted objects", rememberedKeysMax, share)
	}
	group, ctx := errgroup.WithContext(parent)
	group.SetLimit(parallelHeads)
	scanErr := f.scan(ctx, f.bucket.Name, "all", func(files []protocol.File) {
		for _, file := range files {
			if !file.Sealed && !file.Dirty && file.Origin.ETag != "" && f.listed.Lacks(file.Origin.Key) {
				group.Go(func() error { return f.removeIfGone(ctx, file) })
			}
		}
	})
	return cmp.Or(group.Wait(), scanErr)
}

// The listing can lack an object that was exported or uploaded after its page.
func (f *refresh) removeIfGone(ctx context.Context, file protocol.File) error {
	key := file.Origin.Key
	if isThere, err := f.isAtKey(file.Inode, f.top.Inode, key); !isThere {
		return described(f.bucket, key, err)
	}
	if _, err := f.head(ctx, key); !store.Is(err, store.Missing) {
		return err
	}
	if file.Exported { // A reader may have restored it since the scan.
		state, err := f.cluster.Call(file.Inode, protocol.Request{State: true})
		file.Released = err == nil && state.File.Released
	}
	if mayBeLastCopy(file) {
		f.conflict(key, "the exported object is gone, and the file stays; remove the file, or export a copy of it")
		return nil
	}
	if err := f.mayGoOn(ctx); err != nil {
		return err
	}
	_, err := f.cluster.Call(file.Inode, protocol.Request{Remove: &protocol.Remove{Origin: file.Origin}})
	switch {
	case err == nil:
		f.task.update(func(p *protocol.Progress) { p.Removed++ })
	case errors.Is(err, syscall.EBUSY):
		f.conflict(key, "the object is gone, but the file has changed or has hard links, and stays")
	case errors.Is(err, syscall.EXDEV):
		f.conflict(key, "the object is gone, but the file's name is on another MDT; remove the file")
	case !errors.Is(err, syscall.ESTALE):
		f.conflict(key, "the object is gone, but the file cannot be removed: "+err.Error())
	}
	return nil
}
