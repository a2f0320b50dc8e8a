// Package store manages the volumes and the volume snapshots of one file system.
//
// All state is in the file system, below the configured directory:
//
//	staging/NAME.RANDOM/        an empty volume that is being created
//	volumes/NAME/               a volume; an extended attribute holds its record
//	volumes/NAME/data/          what pods see; it has the project and the layout
//	volumes/NAME/.snapshots/    the files of its snapshots, each in csi-SNAPSHOT.RANDOM/data/
//	trash/NAME/                 a volume that is being deleted
//	retired/NAME.PROJECT/       a deleted volume of which only .snapshots is left
//	snapshots/SNAPSHOT/         an empty directory with the record of a snapshot
//	work/volume.NAME.RANDOM/    a volume that is being cloned
//	work/snapshot.NAME.RANDOM/  the record of a snapshot that is being created or deleted
//	trainfs-csi.lock            see locks.go
//
// A volume or a snapshot appears and disappears by one rename. So any number of controllers can work
// at once, and any of them can be killed at any time.
//
// A driver without snapshots removes only data/ and what is in staging/, so it destroys no snapshot.
package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/mounts"
	"trainfs/deploy/csi/internal/tfs"
	"trainfs/deploy/csi/internal/volume"
)

const (
	stagingDirectory   = "staging"
	trashDirectory     = "trash"
	retiredDirectory   = "retired"
	snapshotsDirectory = "snapshots"
	workDirectory      = "work"
	// Only root can set a trusted attribute, and no pod's volume contains the directory that has it.
	recordAttribute = "trusted.trainfs-csi.volume"
	recordBytesMax  = 4096
	// Volumes get projects from 2^30 to 2^31 - 1, far above those that administrators choose.
	projectFirst = 1 << 30
	projectCount = 1 << 30

	staleAttemptsMax = 20
	staleDelay       = 20 * time.Millisecond
)

// record proves that the driver created a directory. Readers ignore fields that they do not know.
type record struct {
	Name     string          `json:"name"`
	Project  uint32          `json:"project"`
	Settings volume.Settings `json:"settings"`
	Claim    string          `json:"claim,omitempty"` // For administrators.
	// Source is the ID of the snapshot or the volume that this one is a clone of.
	Source string `json:"source,omitempty"`
	// Inherited has the settings of a clone, whose Settings are only those of its request.
	Inherited *volume.Settings `json:"inherited,omitempty"`
}

func (r record) effectiveSettings() volume.Settings {
	if r.Inherited != nil {
		return *r.Inherited
	}
	return r.Settings
}

var errNoRecord = errors.New("it has no record of the driver")

// Store is used by one call at a time.
type Store struct {
	root        *os.Root
	directory   string
	mountPoint  string
	tool        tfs.Tool
	drawProject func() uint32
}

// Open opens the directory of the volumes. With create, it makes what is missing.
func Open(shared mounts.Shared, tfsProgram, directory string, create bool) (*Store, error) {
	opened, err := openDirectory(shared, directory, create)
	if err != nil {
		return nil, err
	}
	defer opened.Close()
	root, err := os.OpenRoot(fmt.Sprintf("/proc/self/fd/%d", opened.Fd()))
	if err != nil {
		return nil, err
	}
	store := &Store{
		root: root, directory: directory, mountPoint: shared.MountPoint(),
		tool:        tfs.Tool{Program: tfsProgram, KeyFile: shared.KeyFile()},
		drawProject: func() uint32 { return projectFirst + rand.Uint32N(projectCount) },
	}
	if err := store.prepare(create); err != nil {
		store.Close()
		return nil, err
	}
	return store, nil
}

// RetryStale repeats idempotent work that fails with ESTALE. A call can do that when another
// controller has just moved a directory; see "Races between clients" in docs/users/posix.md.
func RetryStale(work func() error) error {
	for attempt := 1; ; attempt++ {
		err := work()
		if !errors.Is(err, syscall.ESTALE) || attempt == staleAttemptsMax {
			return err
		}
		time.Sleep(rand.N(time.Duration(attempt) * staleDelay))
	}
}

// Close releases the directory.
func (s *Store) Close() { s.root.Close() }

func openDirectory(shared mounts.Shared, directory string, create bool) (*os.File, error) {
	opened, err := shared.Open(directory)
	if !create || status.Code(err) != codes.NotFound || directory == "/" {
		return opened, err
	}
	parent, err := openDirectory(shared, path.Dir(directory), true)
	if err != nil {
		return nil, err
	}
	defer parent.Close()
	if err := unix.Mkdirat(int(parent.Fd()), path.Base(directory), 0o755); err != nil && err != unix.EEXIST {
		return nil, &fs.PathError{Op: "mkdir", Path: directory, Err: err}
	}
	return shared.Open(directory)
}

// prepare makes sure that only root can rearrange the directories in which the driver deletes.
func (s *Store) prepare(create bool) error {
	return s.prepareEach(create, ".", volume.VolumesDirectory, stagingDirectory, trashDirectory)
}

func (s *Store) prepareEach(create bool, names ...string) error {
	for _, name := range names {
		info, err := s.root.Lstat(name)
		if errors.Is(err, fs.ErrNotExist) {
			if !create {
				continue
			}
			// A key for one user must be able to reach a volume, but not to list the others.
			if err = s.root.Mkdir(name, 0o711); err == nil || errors.Is(err, fs.ErrExist) {
				info, err = s.root.Lstat(name)
			}
		}
		if err != nil {
			return err
		}
		if !info.IsDir() || info.Sys().(*syscall.Stat_t).Uid != 0 || info.Mode()&0o022 != 0 {
			return status.Errorf(codes.FailedPrecondition,
				"%q must be a directory that root owns and no other user can write to", path.Join(s.directory, name))
		}
	}
	return nil
}

// Expand raises the quota if it is too small, and returns the size of the volume.
func (s *Store) Expand(ctx context.Context, name string, capacity volume.Capacity) (int64, error) {
	wanted, err := capacity.Choose()
	if err != nil {
		return 0, err
	}
	found, err := s.find(name)
	if err != nil {
		return 0, err
	}
	size, err := s.size(ctx, found)
	switch {
	case err != nil:
		return 0, err
	case size != 0 && capacity.Contains(size):
		return size, nil
	case size > wanted:
		return 0, status.Errorf(codes.OutOfRange, "the volume already has %d bytes, and cannot shrink", size)
	}
	return wanted, s.tool.SetLimit(ctx, s.mountPoint, found.Project, wanted)
}

// The quota is the only record of a volume's size.
func (s *Store) size(ctx context.Context, found record) (int64, error) {
	quota, err := s.tool.Quota(ctx, s.mountPoint, found.Project)
	return int64(quota.Bytes.HardLimit), err
}

func (s *Store) find(name string) (record, error) {
	entry := path.Join(volume.VolumesDirectory, name)
	found, err := s.readRecord(entry, name)
	if errors.Is(err, fs.ErrNotExist) {
		return record{}, status.Errorf(codes.NotFound, "volume %q does not exist", path.Join(s.directory, entry))
	}
	if errors.Is(err, errNoRecord) {
		return record{}, s.foreign(entry)
	}
	return found, err
}

func (s *Store) foreign(entry string) error {
	return status.Errorf(codes.FailedPrecondition, "the driver did not create %q and leaves it alone; move it away",
		path.Join(s.directory, entry))
}

// readRecord returns errNoRecord for anything but a directory that was created under that name.
func (s *Store) readRecord(entry, name string) (record, error) {
	var found record
	if err := s.readAttribute(entry, recordAttribute, &found); err != nil {
		return record{}, err
	}
	if found.Name != name || found.Project < projectFirst {
		return record{}, errNoRecord
	}
	return found, nil
}

func (s *Store) readAttribute(entry, attribute string, value any) error {
	directory, err := s.open(entry)
	if isNoDirectory(err) {
		return errNoRecord
	} else if err != nil {
		return err
	}
	defer directory.Close()
	text := make([]byte, recordBytesMax)
	length, err := unix.Fgetxattr(int(directory.Fd()), attribute, text)
	if err != nil && err != unix.ENODATA {
		return &fs.PathError{Op: "getxattr", Path: entry, Err: err}
	}
	if err != nil || json.Unmarshal(text[:length], value) != nil {
		return errNoRecord
	}
	return nil
}

func (s *Store) writeAttribute(entry, attribute string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if len(text) > recordBytesMax {
		return status.Error(codes.InvalidArgument, "the name of the claim or the snapshot is too long")
	}
	directory, err := s.open(entry)
	if err != nil {
		return err
	}
	defer directory.Close()
	return os.NewSyscallError("setxattr", unix.Fsetxattr(int(directory.Fd()), attribute, text, 0))
}
