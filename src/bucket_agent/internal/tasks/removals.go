package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

// census compares the files with a listing. Clones and snapshots do not count, or they would hide a large removal.
type census struct {
	files, removals atomic.Int64
	example         atomic.Pointer[string] // the key of a removal
	hasWork         atomic.Bool            // There is a file to remove or to report.
	changed         int64                  // files whose key has another version
	hasEndangered   bool
}

func hasLiveOrigin(file protocol.File) bool { return !file.Sealed && file.Origin.ETag != "" }

// excludes is true if a new link would have no file at the key.
func (l *completeListing) excludes(key string) bool { return l.keys.Lacks(key) || l.isFolder(key) }

// forEachFile scans the bucket's files. `visit` can start work in the group.
func (f *refresh) forEachFile(parent context.Context, visit func(context.Context, *errgroup.Group, protocol.File)) error {
	group, ctx := errgroup.WithContext(parent)
	group.SetLimit(parallelHeads)
	err := f.scan(ctx, f.bucket.Name, "all", func(files []protocol.File) {
		for _, file := range files {
			visit(ctx, group, file)
		}
	})
	return cmp.Or(group.Wait(), err)
}

// endangers is true if a lifecycle rule could erase the only copy of the file.
func (l *completeListing) endangers(file protocol.File) bool {
	return file.Released && file.IsKept() && !l.versions.Has(l.versionName(objectOf(file.Origin)))
}

func (f *refresh) takeCensus(ctx context.Context, listing *completeListing) (*census, error) {
	counts := &census{}
	return counts, f.forEachFile(ctx, func(_ context.Context, group *errgroup.Group, file protocol.File) {
		counts.hasEndangered = counts.hasEndangered || listing.endangers(file)
		switch key := file.Origin.Key; {
		case !hasLiveOrigin(file):
		case listing.excludes(key):
			group.Go(func() error { return f.countExcluded(listing, file, counts) })
		case listing.keys.Claim(key):
			if !file.Dirty && !file.IsKept() && !listing.versions.Has(listing.versionName(objectOf(file.Origin))) {
				counts.changed++
			}
			counts.files.Add(1)
		}
	})
}

// checkExtent refuses a refresh that looks like the result of a mistake.
func (f *refresh) checkExtent(ctx context.Context, listing *completeListing, counts *census) error {
	removals, files := counts.removals.Load(), counts.files.Load()
	if 2*removals > files {
		share := int64(listing.keys.Share())
		return fail(syscall.E2BIG, "bucket %s: the refresh would remove %d of %s, such as '%s', so nothing was changed; "+
			"if %s at %s is the right place, run: tfs bucket refresh --force %[1]s",
			f.bucket.Name, removals*share, counted(files*share, "file"), *counts.example.Load(), f.bucket.URL(), endpointOf(f.bucket))
	}
	if f.link.Endpoint != "" || 2*(removals+counts.changed) <= files {
		return nil
	}
	sampled, err := f.takeSample(ctx, f.bucket.Name, func() {})
	if err != nil {
		return err
	}
	missing, err := sampled.missing(ctx, func(ctx context.Context, origin protocol.Origin) (bool, error) {
		return store.Persist(ctx, store.RefreshAttempts, func() (bool, error) { return hasObject(ctx, f.task.Rank, f.bucket, origin) })
	})
	if err != nil || sampled.isMostly(missing) {
		return err
	}
	return fail(syscall.E2BIG, "bucket %s: the link has not recorded its endpoint, and %s %s, so nothing was changed; "+
		"if that is the right server, run: tfs bucket refresh --force %[1]s", f.bucket.Name, endpointOf(f.bucket), sampled.describeLack(missing))
}

func (f *refresh) removeGone(ctx context.Context, listing *completeListing, counts *census) error {
	if !counts.hasWork.Load() {
		return nil
	}
	return f.forEachFile(ctx, func(ctx context.Context, group *errgroup.Group, file protocol.File) {
		if hasLiveOrigin(file) && !file.Dirty && listing.excludes(file.Origin.Key) {
			group.Go(func() error { return f.removeIfGone(ctx, listing, file) })
		}
	})
}

// fetchLastCopies tries all files. It fails if a later attempt could succeed, so that the timer soon repeats the refresh.
func (f *refresh) fetchLastCopies(ctx context.Context, listing *completeListing) error {
	var failure atomic.Pointer[error]
	err := f.forEachFile(ctx, func(ctx context.Context, group *errgroup.Group, file protocol.File) {
		if listing.endangers(file) {
			group.Go(func() error {
				if err := f.fetchLastCopy(ctx, file); err != nil {
					failure.CompareAndSwap(nil, &err)
				}
				return nil
			})
		}
	})
	if first := failure.Load(); err == nil && first != nil {
		return fmt.Errorf("a released file needs a version that is no longer current, and cannot be loaded: %w", *first)
	}
	return err
}

func (f *refresh) fetchLastCopy(ctx context.Context, file protocol.File) (err error) {
	for range store.RefreshAttempts {
		if _, err = f.rescue(ctx, f.task, f.bucket, file); !errors.Is(err, syscall.EAGAIN) || !store.Pause(ctx, time.Second) {
			break
		}
	}
	if store.Is(err, store.Missing) || store.Is(err, store.Changed) || store.Is(err, store.Archived) || store.Is(err, store.Other) {
		f.conflict(file.Origin.Key, "the object of a released file is no longer current, and its data cannot be fetched: "+err.Error())
		return nil
	}
	return err
}

// A file that becomes a folder is replaced, and is no sign of a wrong or emptied bucket.
func (f *refresh) countExcluded(listing *completeListing, file protocol.File, counts *census) error {
	key := file.Origin.Key
	path, err := f.pathTo(file.Inode, f.top.Inode, key)
	if path == nil {
		return described(f.bucket, key, err)
	}
	counts.files.Add(1)
	counts.hasWork.Store(true)
	if !file.Dirty && !file.IsKept() && path[len(path)-1].Links == 1 && !listing.isFolder(key) {
		counts.removals.Add(1)
		counts.example.CompareAndSwap(nil, &key)
	}
	return nil
}

func (f *refresh) removeIfGone(ctx context.Context, listing *completeListing, file protocol.File) error {
	key := file.Origin.Key
	path, err := f.pathTo(file.Inode, f.top.Inode, key)
	if path == nil {
		return described(f.bucket, key, err)
	}
	cause, advice := "the key is now a folder", "rename the file, or delete the folder's objects in the bucket"
	if !listing.isFolder(key) {
		// The listing can lack an object that was exported or uploaded after its page.
		if _, err := f.head(ctx, key); !store.Is(err, store.Missing) {
			return err
		}
		cause, advice = "the object is gone", "export it again, or remove it"
	}
	if file.IsKept() {
		f.conflict(key, cause+", but the file may be the last copy, and stays; "+advice)
		return nil
	}
	if err := f.mayGoOn(ctx); err != nil {
		return err
	}
	if err := f.markGoneFolders(listing, key, path); err != nil {
		return described(f.bucket, key, err)
	}
	_, err = f.cluster.Call(file.Inode, protocol.Request{Remove: &protocol.Remove{Origin: file.Origin}})
	switch {
	case err == nil:
		f.task.update(func(p *protocol.Progress) { p.Removed++ })
	case errors.Is(err, syscall.EBUSY):
		f.conflict(key, cause+", but the file has changed or has hard links, and stays")
	case errors.Is(err, syscall.EXDEV):
		f.conflict(key, cause+", but the file's name is on another MDT; remove the file")
	case !errors.Is(err, syscall.ESTALE):
		f.conflict(key, cause+", but the file cannot be removed: "+err.Error())
	}
	return nil
}
