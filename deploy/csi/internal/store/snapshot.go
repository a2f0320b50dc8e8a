package store

// Volume snapshots. The files are a trainfs snapshot of the directory above the volume's data, so
// they are out of the reach of pods, sealed, and counted for no quota.

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/volume"
)

const (
	snapshotAttribute = "trusted.trainfs-csi.snapshot"
	treePrefix        = "csi-"
)

var (
	treeName = regexp.MustCompile(`^csi-([a-z0-9_-]+)\.[A-Z2-7]+$`)
	// What a killed tfs snapshot leaves. Those of a schedule have another name.
	unfinishedTreeName = regexp.MustCompile(`^\.unfinished-[0-9]+$`)
)

// Snapshot is the record of a snapshot. Readers ignore fields that they do not know.
type Snapshot struct {
	Name string `json:"name"`
	// Tree is the entry in the volume's .snapshots. Each attempt has its own.
	Tree string `json:"tree"`
	// Volume, Project, Settings and SizeBytes are those of the source.
	Volume    string          `json:"volume"`
	Project   uint32          `json:"project"`
	Settings  volume.Settings `json:"settings"`
	SizeBytes int64           `json:"sizeBytes"`
	Created   time.Time       `json:"created"`
	Object    string          `json:"object,omitempty"` // For administrators.
}

// places lists where the volume can be, in the order in which it moves. So a search in this order
// finds it even while it is being deleted.
func (s Snapshot) places() []string {
	return []string{path.Join(volume.VolumesDirectory, s.Volume), path.Join(trashDirectory, s.Volume), retiredEntry(s.Volume, s.Project)}
}

// CreateSnapshot returns when the snapshot is complete. If it exists, it must be of that volume.
func (s *Store) CreateSnapshot(ctx context.Context, name, volumeName string, parameters volume.SnapshotParameters, gate Gate) (Snapshot, error) {
	// A retry must not wait for the source, which may be in deletion by now.
	found, err := s.matchSnapshot(name, volumeName)
	if errors.Is(err, fs.ErrNotExist) {
		err = gate(func() (err error) {
			found, err = s.snapshotIfMissing(ctx, name, volumeName, parameters)
			return err
		})
	}
	return found, err
}

func (s *Store) snapshotIfMissing(ctx context.Context, name, volumeName string, parameters volume.SnapshotParameters) (Snapshot, error) {
	unlock, err := s.lock(exclusive(snapshotSubject(name)), shared(volumeSubject(volumeName)))
	if err != nil {
		return Snapshot{}, err
	}
	defer unlock()
	if found, err := s.matchSnapshot(name, volumeName); !errors.Is(err, fs.ErrNotExist) {
		return found, err
	}
	source, err := s.openVolume(ctx, volumeName)
	if err != nil {
		return Snapshot{}, err
	}
	defer source.directory.Close()
	if err := s.prepareEach(true, snapshotsDirectory); err != nil {
		return Snapshot{}, err
	}
	entry, err := s.beginAttempt(ctx, snapshotSubject(name))
	if err != nil {
		return Snapshot{}, err
	}
	created := Snapshot{
		Name: name, Tree: treePrefix + strings.TrimPrefix(path.Base(entry), snapshotKind+"."), Object: parameters.Object,
		Volume: volumeName, Project: source.project, Settings: source.settings,
	}
	if err := s.buildSnapshot(ctx, entry, &created, source, parameters.PerFile); err != nil {
		return Snapshot{}, s.failAttempt(ctx, entry, path.Join(snapshotsDirectory, name), err)
	}
	return created, nil
}

func (s *Store) matchSnapshot(name, volumeName string) (Snapshot, error) {
	found, err := s.readSnapshot(path.Join(snapshotsDirectory, name), name)
	switch {
	case errors.Is(err, errNoRecord):
		return Snapshot{}, s.foreign(path.Join(snapshotsDirectory, name))
	case err != nil:
		return Snapshot{}, err
	case found.Volume != volumeName:
		return Snapshot{}, status.Errorf(codes.AlreadyExists, "snapshot %s exists, and is of volume %s", name, found.Volume)
	}
	return found, s.checkTree(found)
}

func (s *Store) buildSnapshot(ctx context.Context, entry string, created *Snapshot, source origin, perFile bool) error {
	// The record precedes the tree, so that purgeSnapshot can always find the tree.
	if err := s.writeAttribute(entry, snapshotAttribute, created); err != nil {
		return err
	}
	unlock, err := s.lock(exclusive(treesSubject(created.Volume)))
	if err != nil {
		return err
	}
	defer unlock()
	if err := s.tool.CreateSnapshot(ctx, source.directory, created.Tree, perFile); err != nil {
		return err
	}
	created.Created = time.Now().UTC()
	if err := source.check(); err != nil {
		return err
	}
	// The volume can have grown meanwhile.
	if created.SizeBytes, err = s.sourceSize(ctx, created.Project); err != nil {
		return err
	}
	if err := s.checkTree(*created); err != nil {
		return err
	}
	if err := s.writeAttribute(entry, snapshotAttribute, created); err != nil {
		return err
	}
	return s.rename(entry, path.Join(snapshotsDirectory, created.Name))
}

// DeleteSnapshot returns when the files of the snapshot are gone. After an interruption, another call
// continues the work.
func (s *Store) DeleteSnapshot(ctx context.Context, name string) error {
	unlock, err := s.lock(exclusive(snapshotSubject(name)))
	if err != nil {
		return err
	}
	defer unlock()
	if err := s.prepareEach(true, snapshotsDirectory, workDirectory); err != nil {
		return err
	}
	entry := path.Join(snapshotsDirectory, name)
	found, err := s.readSnapshot(entry, name)
	if errors.Is(err, errNoRecord) {
		return s.foreign(entry)
	} else if err == nil {
		err = s.rename(entry, attemptOf(found.Tree)+abandonedSuffix)
	}
	if ignoreMissing(err) != nil {
		return err
	}
	return s.discardAttempts(ctx, snapshotSubject(name))
}

func attemptOf(tree string) string {
	return path.Join(workDirectory, snapshotKind+"."+strings.TrimPrefix(tree, treePrefix))
}

// purgeSnapshot removes an entry of work/, after the tree that its record names.
func (s *Store) purgeSnapshot(ctx context.Context, entry, name string) error {
	found, err := s.readSnapshot(entry, name)
	if err == nil {
		err = s.deleteTree(ctx, found)
	} else if errors.Is(err, errNoRecord) || errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		return err
	}
	return s.removeIfEmpty(entry, entry)
}

func (s *Store) deleteTree(ctx context.Context, snapshot Snapshot) error {
	unlock, err := s.lock(exclusive(treesSubject(snapshot.Volume)))
	if err != nil {
		return err
	}
	defer unlock()
	for _, place := range snapshot.places() {
		if err := s.deleteTreeIn(ctx, place, snapshot.Tree); err != nil {
			return err
		}
	}
	if err := s.root.Remove(retiredEntry(snapshot.Volume, snapshot.Project)); !errors.Is(err, syscall.ENOTEMPTY) {
		return ignoreMissing(err)
	}
	return nil
}

// deleteTreeIn also deletes the unfinished trees, whose names do not tell which snapshot they were for.
func (s *Store) deleteTreeIn(ctx context.Context, place, tree string) error {
	directory, err := s.open(place)
	if err != nil {
		return ignoreAbsent(err)
	}
	defer directory.Close()
	trees, err := openAt(directory, treesName, os.O_RDONLY|syscall.O_DIRECTORY)
	if err != nil {
		return ignoreAbsent(err)
	}
	defer trees.Close()
	if _, err := unprotect(trees); err != nil {
		return err
	}
	names, err := trees.Readdirnames(-1)
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == tree || unfinishedTreeName.MatchString(name) {
			if err := s.tool.DeleteSnapshot(ctx, directory, name); err != nil {
				return err
			}
		}
	}
	// In a protected volume, the empty directory stays until the volume is deleted.
	if err := unlink(directory, treesName); !errors.Is(err, syscall.ENOTEMPTY) && !errors.Is(err, syscall.EPERM) {
		return ignoreMissing(err)
	}
	return nil
}

// isRecorded reports whether a tree belongs to a snapshot, or to one that is being created.
func (s *Store) isRecorded(tree string) (bool, error) {
	parts := treeName.FindStringSubmatch(tree)
	if parts == nil {
		return false, nil
	}
	// The record moves in this order.
	for _, entry := range []string{attemptOf(tree), path.Join(snapshotsDirectory, parts[1])} {
		found, err := s.readSnapshot(entry, parts[1])
		if errors.Is(err, errNoRecord) || found.Tree == tree {
			return true, nil // A record that cannot be read is no reason to delete data.
		} else if ignoreMissing(err) != nil {
			return false, err
		}
	}
	return false, nil
}

// FindSnapshot returns NotFound unless the snapshot is complete.
func (s *Store) FindSnapshot(name string) (Snapshot, error) {
	found, err := s.readSnapshot(path.Join(snapshotsDirectory, name), name)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoRecord) {
		return Snapshot{}, status.Errorf(codes.NotFound, "snapshot %q does not exist", path.Join(s.directory, snapshotsDirectory, name))
	} else if err != nil {
		return Snapshot{}, err
	}
	return found, s.checkTree(found)
}

// ListSnapshots returns at most limit complete snapshots that match, in the order of their names,
// from the first name that follows after.
func (s *Store) ListSnapshots(after string, limit int, matches func(Snapshot) bool) ([]Snapshot, error) {
	names, err := s.list(snapshotsDirectory)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	var listed []Snapshot
	for _, name := range names {
		if name <= after || len(listed) == limit {
			continue
		}
		found, err := s.FindSnapshot(name)
		if err == nil && matches(found) {
			listed = append(listed, found)
		} else if err != nil && status.Code(err) != codes.NotFound {
			return nil, err
		}
	}
	return listed, nil
}

func (s *Store) readSnapshot(entry, name string) (Snapshot, error) {
	var found Snapshot
	if err := s.readAttribute(entry, snapshotAttribute, &found); err != nil {
		return Snapshot{}, err
	}
	parts := treeName.FindStringSubmatch(found.Tree)
	if found.Name != name || parts == nil || parts[1] != name || !volume.IsName(found.Volume) {
		return Snapshot{}, errNoRecord
	}
	return found, nil
}

func (s *Store) checkTree(snapshot Snapshot) error {
	tree, err := s.openTree(snapshot)
	if err != nil {
		return err
	}
	return tree.Close()
}

// openTree returns NotFound unless the tree is whole, which it is exactly while its top is sealed.
func (s *Store) openTree(snapshot Snapshot) (*os.File, error) {
	for _, place := range snapshot.places() {
		tree, err := s.open(path.Join(place, treesName, snapshot.Tree))
		if err != nil {
			if ignoreAbsent(err) != nil {
				return nil, err
			}
			continue
		}
		flags, err := flagsOf(tree)
		if err == nil && flags&immutableFlag != 0 {
			return tree, nil
		}
		if tree.Close(); err != nil {
			return nil, err
		}
	}
	return nil, status.Errorf(codes.NotFound, "the files of snapshot %s are gone, as after tfs snapshot delete or the restore of a backup; "+
		"delete the VolumeSnapshot", snapshot.Name)
}

func ignoreAbsent(err error) error {
	if isNoDirectory(err) {
		return nil
	}
	return ignoreMissing(err)
}
