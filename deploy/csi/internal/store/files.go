package store

// System calls that follow no symbolic link. os.Root follows those that stay below it, which could
// lead from one volume to another.

import (
	"errors"
	"io/fs"
	"os"
	"path"

	"golang.org/x/sys/unix"
)

// open opens a directory of the store.
func (s *Store) open(entry string) (*os.File, error) {
	top, err := s.root.Open(".")
	if err != nil {
		return nil, err
	}
	defer top.Close()
	return openAt(top, entry, os.O_RDONLY|unix.O_DIRECTORY)
}

func openAt(parent *os.File, name string, flags int) (*os.File, error) {
	how := unix.OpenHow{
		Flags:   uint64(flags | unix.O_CLOEXEC),
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_XDEV,
	}
	var descriptor int
	err := systemCall("open", name, func() (err error) {
		descriptor, err = unix.Openat2(int(parent.Fd()), name, &how)
		return err
	})
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(descriptor), path.Base(name)), nil
}

func isNoDirectory(err error) bool {
	return errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP)
}

// unlink removes a file or an empty directory.
func unlink(parent *os.File, name string) error {
	return systemCall("remove", name, func() error {
		if err := unix.Unlinkat(int(parent.Fd()), name, 0); err != unix.EISDIR {
			return err
		}
		return unix.Unlinkat(int(parent.Fd()), name, unix.AT_REMOVEDIR)
	})
}

// rename never replaces an entry, not even an empty directory.
func (s *Store) rename(from, to string) error {
	top, err := s.root.Open(".")
	if err != nil {
		return err
	}
	defer top.Close()
	return renameAt(top, from, top, to)
}

func renameAt(oldParent *os.File, oldName string, newParent *os.File, newName string) error {
	return systemCall("rename", oldName, func() error {
		return unix.Renameat2(int(oldParent.Fd()), oldName, int(newParent.Fd()), newName, unix.RENAME_NOREPLACE)
	})
}

// list returns the names in a directory of the store, which may be missing.
func (s *Store) list(entry string) ([]string, error) {
	directory, err := s.open(entry)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	defer directory.Close()
	return directory.Readdirnames(-1)
}

// The flags of chattr(1).
const (
	immutableFlag   = 0x10
	appendFlag      = 0x20
	inheritanceFlag = 0x20000000
)

func flagsOf(file *os.File) (flags uint32, err error) {
	err = systemCall("lsattr", file.Name(), func() (err error) {
		flags, err = unix.IoctlGetUint32(int(file.Fd()), unix.FS_IOC_GETFLAGS)
		return err
	})
	return flags, err
}

func setFlags(file *os.File, flags uint32) error {
	return systemCall("chattr", file.Name(), func() error {
		return unix.IoctlSetPointerInt(int(file.Fd()), unix.FS_IOC_SETFLAGS, int(flags))
	})
}

func systemCall(operation, name string, call func() error) error {
	for {
		if err := call(); err == nil {
			return nil
		} else if err != unix.EINTR {
			return &fs.PathError{Op: operation, Path: name, Err: err}
		}
	}
}
