package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/volume"
)

const (
	abandonedAfter  = time.Hour
	abandonedSuffix = ".abandoned"

	snapshotsName = ".snapshots"

	removersMax      = 16 // For each volume.
	parallelDepthMax = 16
	namesPerRead     = 1024
)

// Delete returns when the files of the volume are gone, which can take hours. After an interruption,
// another call continues the work.
func (s *Store) Delete(ctx context.Context, name string) error {
	trash := path.Join(trashDirectory, name)
	if err := s.purge(ctx, trash, name); err != nil {
		return err
	}
	if _, err := s.find(name); status.Code(err) == codes.NotFound {
		return nil
	} else if err != nil {
		return err
	}
	if err := s.prepare(true); err != nil {
		return err
	}
	if err := s.root.Rename(path.Join(volume.VolumesDirectory, name), trash); ignoreMissing(err) != nil {
		return err
	}
	return s.purge(ctx, trash, name)
}

// purge removes an entry of staging/ or trash/, if it exists. Without a record, it removes only
// empty directories, which is all that an interrupted creation has until it writes the record.
func (s *Store) purge(ctx context.Context, entry, name string) error {
	data := path.Join(entry, volume.DataDirectory)
	found, err := s.readRecord(entry, name)
	if errors.Is(err, errNoRecord) {
		if s.removeIfEmpty(entry, data) != nil || s.removeIfEmpty(entry, entry) != nil {
			return s.foreign(entry)
		}
		return nil
	} else if err != nil {
		return ignoreMissing(err)
	}
	// The limit goes first: once the last inode is gone, the project may be another volume's.
	if _, err := s.root.Lstat(data); err == nil {
		if err := s.tool.SetLimit(ctx, s.mountPoint, found.Project, 0); err != nil {
			return err
		}
	} else if ignoreMissing(err) != nil {
		return err
	}
	emptyInParallel(s.root, data, make(chan struct{}, removersMax), 0)
	err = s.root.RemoveAll(data)
	if errors.Is(err, syscall.ENOTEMPTY) {
		if err = s.deleteSnapshots(ctx, s.root, data); err == nil {
			err = s.root.RemoveAll(data)
		}
	}
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("in %s: %w; if the file is immutable or append-only, clear that with chattr", s.directory, err)
	} else if err != nil {
		return err
	}
	return ignoreMissing(s.root.Remove(entry))
}

// deleteSnapshots deletes the snapshots of a directory and of those below it. Listings do not show
// snapshots, so RemoveAll leaves the directories that have some.
func (s *Store) deleteSnapshots(ctx context.Context, parent *os.Root, name string) error {
	root, err := parent.OpenRoot(name)
	if err != nil {
		return ignoreMissing(err)
	}
	defer root.Close()
	directory, err := root.Open(".")
	if err != nil {
		return ignoreMissing(err)
	}
	defer directory.Close()
	entries, err := directory.ReadDir(-1)
	if err != nil {
		return ignoreMissing(err)
	}
	isOrdinary := false
	for _, each := range entries {
		isOrdinary = isOrdinary || each.Name() == snapshotsName
		if !each.IsDir() {
			continue
		}
		if err := s.deleteSnapshots(ctx, root, each.Name()); err != nil {
			return err
		}
	}
	if _, err := root.Lstat(snapshotsName); err != nil || isOrdinary {
		return ignoreMissing(err)
	}
	if err := s.tool.DeleteSnapshots(ctx, directory); err != nil {
		return err
	}
	// An interrupted command can leave it behind without snapshots.
	return root.RemoveAll(snapshotsName)
}

// emptyInParallel removes most of what a directory contains, and leaves the rest and all errors to
// RemoveAll. Each unlink waits for the MDS's log, and the kernel allows one at a time in a directory,
// so a large volume is deleted faster if several directories are worked on at once.
func emptyInParallel(parent *os.Root, name string, removers chan struct{}, depth int) {
	if info, err := parent.Lstat(name); err != nil || !info.IsDir() || depth == parallelDepthMax {
		return
	}
	root, err := parent.OpenRoot(name)
	if err != nil {
		return
	}
	defer root.Close()
	directory, err := root.Open(".")
	if err != nil {
		return
	}
	defer directory.Close()
	var group sync.WaitGroup
	defer group.Wait()
	for err == nil {
		var names []string
		names, err = directory.Readdirnames(namesPerRead)
		for _, child := range names {
			if !errors.Is(root.Remove(child), syscall.ENOTEMPTY) {
				continue
			}
			remove := func() {
				emptyInParallel(root, child, removers, depth+1)
				_ = root.Remove(child)
			}
			select {
			case removers <- struct{}{}:
				group.Go(func() { remove(); <-removers })
			default:
				remove()
			}
		}
	}
}

// removeIfEmpty removes a directory. Both it and entry must not be symbolic links.
func (s *Store) removeIfEmpty(entry, directory string) error {
	for _, name := range []string{entry, directory} {
		if info, err := s.root.Lstat(name); err != nil {
			return ignoreMissing(err)
		} else if !info.IsDir() {
			return errNoRecord
		}
	}
	return ignoreMissing(s.root.Remove(directory))
}

// removeAbandoned removes what killed controllers have left in staging/.
func (s *Store) removeAbandoned(ctx context.Context) {
	entries, err := fs.ReadDir(s.root.FS(), stagingDirectory)
	for _, each := range entries {
		err = errors.Join(err, ignoreMissing(s.removeIfAbandoned(ctx, each.Name())))
	}
	if err != nil {
		slog.Warn("cannot remove unfinished volumes", "directory", s.directory, "error", err)
	}
}

func (s *Store) removeIfAbandoned(ctx context.Context, base string) error {
	entry := path.Join(stagingDirectory, base)
	name, _, _ := strings.Cut(base, ".")
	if !strings.HasSuffix(entry, abandonedSuffix) {
		info, err := s.root.Lstat(entry)
		if err != nil || time.Since(info.ModTime()) < abandonedAfter {
			return err
		}
		// If its creator was only slow, it can no longer move the entry into volumes/.
		if err := s.root.Rename(entry, entry+abandonedSuffix); err != nil {
			return err
		}
		entry += abandonedSuffix
	}
	return s.purge(ctx, entry, name)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
