// Package mounts manages the mounts of one machine: the clients that volumes share, and the bind
// mounts that pods get. The kernel's mount table is the record of both, so a driver that restarts
// has nothing to recover.
package mounts

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"trainfs/deploy/csi/internal/volume"
)

const mountType = "fuse.trainfs"

// Mount is a trainfs mount.
type Mount struct {
	Point  string
	Source string
	// Root is the directory of the client's mount that this mount shows.
	Root     string
	ReadOnly bool
	// device is the same for a client's mount and all bind mounts of it.
	device uint64
}

// Table lists the trainfs mounts of this namespace.
type Table []Mount

// ReadTable does not touch the mounts, so it works while they hang.
func ReadTable() (Table, error) {
	lines, err := mountinfo.GetMounts(mountinfo.FSTypeFilter(mountType))
	if err != nil {
		return nil, fmt.Errorf("cannot read the mount table: %w", err)
	}
	var table Table
	for _, line := range lines {
		table = append(table, Mount{
			Point:  line.Mountpoint,
			Source: line.Source,
			// The kernel also adds this suffix while a directory's cached entry is invalidated.
			Root:     withoutHiddenRoot(strings.TrimSuffix(line.Root, "//deleted")),
			ReadOnly: strings.HasPrefix(line.Options, "ro"),
			device:   unix.Mkdev(uint32(line.Major), uint32(line.Minor)),
		})
	}
	return table, nil
}

// withoutHiddenRoot is the function of that name in src/protocol/hidden_root.h.
func withoutHiddenRoot(root string) string {
	if rest, found := strings.CutPrefix(root+"/", "/.trainfs-snapshot/"); found {
		return filepath.Clean("/" + rest)
	}
	return root
}

func (t Table) at(point string) *Mount {
	for i := len(t) - 1; i >= 0; i-- {
		if t[i].Point == point {
			return &t[i]
		}
	}
	return nil
}

// Find returns the trainfs mount at a path, or nil.
func Find(path string) (*Mount, error) {
	// Only the parent is resolved, because the mount itself may hang.
	path = filepath.Clean(path)
	parent, err := filepath.EvalSymlinks(filepath.Dir(path))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	table, err := ReadTable()
	return table.at(filepath.Join(parent, filepath.Base(path))), err
}

// Bind mounts a directory at target, which it creates if necessary.
//
// The mount gets its flags before it is attached. A remount would not do: it changes only this
// namespace, so the copy that has propagated to the node would stay writable.
func Bind(directory *os.File, target string, flags volume.BindFlags) error {
	tree, err := unix.OpenTree(int(directory.Fd()), "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH)
	if err != nil {
		return os.NewSyscallError("open_tree", err)
	}
	defer unix.Close(tree)
	// Private, or what a pod mounts in its volume would appear in the client's mount too.
	attributes := unix.MountAttr{Propagation: unix.MS_PRIVATE}
	for attribute, on := range map[uint64]bool{
		unix.MOUNT_ATTR_RDONLY: flags.ReadOnly,
		unix.MOUNT_ATTR_NOSUID: !flags.SUID,
		unix.MOUNT_ATTR_NODEV:  !flags.Dev,
		unix.MOUNT_ATTR_NOEXEC: flags.NoExec,
	} {
		if on {
			attributes.Attr_set |= attribute
		} else {
			attributes.Attr_clr |= attribute
		}
	}
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attributes); err != nil {
		return os.NewSyscallError("mount_setattr", err)
	}
	if err := os.Mkdir(target, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := unix.MoveMount(tree, "", unix.AT_FDCWD, target, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return &fs.PathError{Op: "move_mount", Path: target, Err: err}
	}
	return nil
}

// Remove detaches the trainfs mounts at a path, and removes the directory if it is empty. It needs
// neither a client nor a server.
func Remove(path string) error {
	for {
		mount, err := Find(path)
		if err != nil {
			return err
		}
		if mount == nil {
			break
		}
		if err := unix.Unmount(mount.Point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
			return &fs.PathError{Op: "umount", Path: path, Err: err}
		}
	}
	if err := unix.Rmdir(path); err != nil && err != unix.ENOENT {
		return &fs.PathError{Op: "rmdir", Path: path, Err: err}
	}
	return nil
}
