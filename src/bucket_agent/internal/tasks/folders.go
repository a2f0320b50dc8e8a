package tasks

// A directory that came from the bucket has its folder's key as a mark. A refresh removes only such a directory,
// and only at that key, so those that users have created or renamed stay.

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"

	"trainfs/bucket_agent/internal/keys"
	"trainfs/bucket_agent/internal/protocol"
)

const (
	linksWithoutSubdirectories = 2
	parallelWalkers            = 16
)

// pathTo returns the inode of each part of the key, or nil unless the file has that path below the directory.
func (r *Runner) pathTo(inode, directory uint64, key string) (path []protocol.Stat, err error) {
	for name := range strings.SplitSeq(key, "/") {
		found, err := r.cluster.Lookup(directory, name)
		if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ESTALE) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		path, directory = append(path, found), found.Inode
	}
	if directory != inode {
		return nil, nil
	}
	return path, nil
}

func (r *Runner) isAtKey(inode, directory uint64, key string) (bool, error) {
	path, err := r.pathTo(inode, directory, key)
	return path != nil, err
}

// obtainFolder sets the mark in the group, so that the import need not wait for it.
func (f *refresh) obtainFolder(marks *errgroup.Group, parent uint64, name, key string) (uint64, error) {
	if found, err := f.cluster.Lookup(parent, name); err == nil && found.IsDirectory() {
		return found.Inode, nil
	}
	inode, err := f.cluster.Mkdir(parent, name, f.top)
	if err != nil {
		return 0, err
	}
	marks.Go(func() error {
		if err := f.cluster.SetFolder(inode, key); !isLocal(err) {
			return described(f.bucket, key, err)
		}
		return nil
	})
	return inode, nil
}

// markGoneFolders precedes the removal of an imported file, whose directories lack the mark if an older agent created them.
func (f *refresh) markGoneFolders(listing *completeListing, fileKey string, path []protocol.Stat) error {
	names, key := strings.Split(fileKey, "/"), ""
	for i, directory := range path[:len(path)-1] {
		if key += names[i] + "/"; !listing.keys.Lacks(key) {
			continue
		}
		_, err := f.cluster.Folder(directory.Inode)
		if errors.Is(err, syscall.ENODATA) {
			err = f.cluster.SetFolder(directory.Inode, key)
		}
		if err != nil && !isLocal(err) {
			return err
		}
	}
	return nil
}

// pruneFolders removes the empty directories below this one whose folders are gone.
func (f *refresh) pruneFolders(ctx context.Context, listing *completeListing, directory protocol.Stat, key string) (err error) {
	if directory.Links == linksWithoutSubdirectories {
		return nil
	}
	var others errgroup.Group
	defer func() { err = cmp.Or(others.Wait(), err) }()
	for cookie := uint64(0); ctx.Err() == nil; {
		entries, err := f.cluster.ReadDir(directory.Inode, &cookie)
		if len(entries) == 0 {
			return err
		}
		for _, each := range entries {
			if !each.IsDirectory {
				continue
			}
			prune := func() error {
				defer f.walkers.Add(-1)
				err := f.pruneFolder(ctx, listing, directory.Inode, each.Name, key+each.Name+"/")
				if isLocal(err) || errors.Is(err, syscall.ENOTEMPTY) || errors.Is(err, syscall.ENODATA) {
					return nil
				}
				return err
			}
			// A parent waits for its children, so they must not wait for a free goroutine.
			if f.walkers.Add(1) <= parallelWalkers {
				others.Go(prune)
			} else if err := prune(); err != nil {
				return err
			}
		}
	}
	return context.Cause(ctx)
}

func (f *refresh) pruneFolder(ctx context.Context, listing *completeListing, parent uint64, name, key string) error {
	directory, err := f.cluster.Lookup(parent, name)
	if err != nil || !directory.IsDirectory() || name == ".snapshots" || len(key) > keys.BytesMax {
		return err
	}
	if err := f.pruneFolders(ctx, listing, directory, key); err != nil || !listing.keys.Lacks(key) {
		return err
	}
	if mark, err := f.cluster.Folder(directory.Inode); mark != key {
		return err
	}
	if err := f.mayGoOn(ctx); err != nil {
		return err
	}
	return f.cluster.Rmdir(parent, name, directory.Inode)
}
