package store

// Locks between controllers. The provisioner and the snapshotter elect their leaders separately, and
// a former leader's work goes on in the background.
//
// Each subject is one byte of an empty file, so no lock leaves anything behind. The MDS releases the
// locks of a dead controller. It also takes them from one that is only cut off, so they merely
// prevent wasted work: what keeps such a controller from finishing is the rename in discard.

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

const lockFile = "trainfs-csi.lock"

// A volume or a snapshot is locked exclusively while it is cloned into being or deleted, and shared
// while it is a source.
func volumeSubject(name string) string   { return volumeKind + "." + name }
func snapshotSubject(name string) string { return snapshotKind + "." + name }

// treesSubject stands for the .snapshots of a volume. Its holder takes no further lock.
func treesSubject(volumeName string) string { return "trees." + volumeName }

func exclusive(subject string) unix.Flock_t { return rangeOf(subject, unix.F_WRLCK) }
func shared(subject string) unix.Flock_t    { return rangeOf(subject, unix.F_RDLCK) }

func rangeOf(subject string, kind int16) unix.Flock_t {
	digest := sha256.Sum256([]byte(subject))
	return unix.Flock_t{Type: kind, Start: int64(binary.BigEndian.Uint64(digest[:]) >> 2), Len: 1}
}

// lock waits for the locks. All callers take them in the same order.
func (s *Store) lock(ranges ...unix.Flock_t) (unlock func(), err error) {
	slices.SortFunc(ranges, func(a, b unix.Flock_t) int { return cmp.Compare(a.Start, b.Start) })
	return s.lockWith(unix.F_OFD_SETLKW, ranges...)
}

// tryLock returns no function if the subject is locked.
func (s *Store) tryLock(subject string) (unlock func(), err error) {
	unlock, err = s.lockWith(unix.F_OFD_SETLK, exclusive(subject))
	if errors.Is(err, unix.EAGAIN) {
		return nil, nil
	}
	return unlock, err
}

func (s *Store) lockWith(command int, ranges ...unix.Flock_t) (func(), error) {
	file, err := s.root.OpenFile(lockFile, os.O_RDWR|os.O_CREATE, 0o600)
	if errors.Is(err, unix.ENOSPC) {
		// A full MDT must not prevent deletions. Without the file, no other controller has a lock.
		return func() {}, nil
	} else if err != nil {
		return nil, err
	}
	unlock := func() {
		// Closing alone releases the locks only later, and not while a starting child has the descriptor.
		_ = unix.FcntlFlock(file.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK})
		file.Close()
	}
	for _, each := range ranges {
		if err := systemCall("lock", lockFile, func() error { return unix.FcntlFlock(file.Fd(), command, &each) }); err != nil {
			unlock()
			return nil, err
		}
	}
	return unlock, nil
}
