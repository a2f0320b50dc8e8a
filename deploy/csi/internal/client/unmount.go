package client

import (
	"io/fs"
	"strings"

	"golang.org/x/sys/unix"
)

// See src/mounting/unmount_attributes.h.
const unmountValueBytesMax = 65536

// Drain returns when the servers have all changes of the client whose root is at the path.
func Drain(path string) error {
	_, err := prepareUnmount(path, "drain")
	return err
}

// TakeLosses describes the lost changes for which no call has failed.
func TakeLosses(path string) ([]string, error) {
	text, err := prepareUnmount(path, "losses")
	return strings.FieldsFunc(text, func(c rune) bool { return c == '\n' }), err
}

func prepareUnmount(path, step string) (string, error) {
	value := make([]byte, unmountValueBytesMax)
	for {
		switch size, err := unix.Getxattr(path, "system.trainfs.unmount."+step, value); err {
		case nil:
			return string(value[:size]), nil
		case unix.EINTR:
		case unix.ENODATA, unix.ENOTCONN, unix.ENOENT, unix.EOPNOTSUPP: // Older, dead, or not mounted.
			return "", nil
		default:
			return "", &fs.PathError{Op: step, Path: path, Err: err}
		}
	}
}
