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
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/tfs"
	"trainfs/deploy/csi/internal/volume"
)

const (
	abandonedAfter  = time.Hour
	abandonedSuffix = ".abandoned"
)

// Delete returns when the files of the volume are gone, which can take hours. After an interruption,
// another call continues the work. The snapshots that CreateSnapshot has made stay.
func (s *Store) Delete(ctx context.Context, name string) error {
	unlock, err := s.lock(exclusive(volumeSubject(name)))
	if err != nil {
		return err
	}
	defer unlock()
	if err := s.emptyTrash(ctx, name); err != nil {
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
	entry := path.Join(volume.VolumesDirectory, name)
	if err := s.root.Rename(entry, path.Join(trashDirectory, name)); errors.Is(err, syscall.EPERM) {
		// Pods cannot reach this directory, so an administrator wants to keep the volume.
		return status.Errorf(codes.FailedPrecondition, "%q is protected; to delete the volume, run chattr -ia on it",
			path.Join(s.directory, entry))
	} else if ignoreMissing(err) != nil {
		return err
	}
	return s.emptyTrash(ctx, name)
}

func (s *Store) emptyTrash(ctx context.Context, name string) error {
	entry := path.Join(trashDirectory, name)
	// The schedules go first. They would keep adding snapshots, and would later fail for ever.
	if _, err := s.readRecord(entry, name); err == nil {
		if err := s.tool.Unschedule(ctx, s.mountPoint, path.Join(s.directory, entry)); err != nil {
			return err
		}
	} else if ignoreMissing(err) != nil && !errors.Is(err, errNoRecord) {
		return err
	}
	return s.purge(ctx, entry, name)
}

// purge removes a volume that is not in volumes/, if it exists. Without a record, it removes only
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
		if err := s.removeLimit(ctx, data, found.Project); err != nil {
			return err
		}
	} else if ignoreMissing(err) != nil {
		return err
	}
	top, err := s.open(entry)
	if err != nil {
		return ignoreMissing(err)
	}
	defer top.Close()
	if err := removeEntries(ctx, s.tool, top, func(name string) (bool, error) { return name == treesName, nil }); err != nil {
		return fmt.Errorf("cannot empty %q: %w", path.Join(s.directory, entry), err)
	}
	if err := s.root.Remove(entry); !errors.Is(err, syscall.ENOTEMPTY) {
		return ignoreMissing(err)
	}
	return s.retire(ctx, entry, top, found)
}

// A full MDT refuses to change a limit, but accepts removals. The directory data keeps the project in use.
func (s *Store) removeLimit(ctx context.Context, data string, project uint32) error {
	err := s.tool.SetLimit(ctx, s.mountPoint, project, 0)
	if !tfs.IsNoSpace(err) {
		return err
	}
	directory, err := s.open(data)
	if err == nil {
		defer directory.Close()
		err = removeContents(ctx, s.tool, directory)
	}
	if ignoreAbsent(err) != nil {
		return fmt.Errorf("cannot empty %q: %w", path.Join(s.directory, data), err)
	}
	if err = s.tool.SetLimit(ctx, s.mountPoint, project, 0); tfs.IsNoSpace(err) {
		return status.Errorf(codes.ResourceExhausted, "the files of the volume are gone, but an MDT is too full to remove "+
			"its quota; free more space there: %v", err)
	}
	return err
}

// retire removes a volume that has only snapshots left, or moves it to retired/ if Kubernetes knows
// any of them. A snapshot cannot leave its directory.
func (s *Store) retire(ctx context.Context, entry string, top *os.File, found record) error {
	unlock, err := s.lock(exclusive(treesSubject(found.Name)))
	if err != nil {
		return err
	}
	defer unlock()
	isNeeded := false
	if trees, err := openAt(top, treesName, os.O_RDONLY|syscall.O_DIRECTORY); err == nil {
		defer trees.Close()
		if _, err := unprotect(trees); err != nil {
			return err
		}
		err := removeEntries(ctx, s.tool, trees, func(tree string) (bool, error) {
			isKept, err := s.isRecorded(tree)
			isNeeded = isNeeded || isKept
			return isKept, err
		})
		if err != nil {
			return fmt.Errorf("cannot delete the snapshots of %q: %w", path.Join(s.directory, entry), err)
		}
	} else if isNoDirectory(err) {
		if err := newRemover(ctx, s.tool, top).remove(top, treesName, 0); err != nil {
			return err
		}
	} else if ignoreMissing(err) != nil {
		return err
	}
	if isNeeded {
		if err := s.prepareEach(true, retiredDirectory); err != nil {
			return err
		}
		return s.root.Rename(entry, retiredEntry(found.Name, found.Project))
	}
	if err := ignoreMissing(unlink(top, treesName)); err != nil {
		return err
	}
	return ignoreMissing(s.root.Remove(entry))
}

func retiredEntry(name string, project uint32) string {
	return path.Join(retiredDirectory, fmt.Sprintf("%s.%d", name, project))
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
