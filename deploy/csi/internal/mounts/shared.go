package mounts

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/tfs"
)

// The entries of a shared client's directory.
const (
	rootName    = "root"     // The mount point.
	keyName     = "key"      // The key file, if the client has a key.
	newKeyName  = "key.new"  // A key that is being checked.
	keyInfoName = "key.json" // The tfs.Key of the key file.
)

// Shared is a client that volumes share. Its state is in its directory.
type Shared struct{ directory string }

// MountPoint is where the client has mounted the file system, or the directory of its key.
func (s Shared) MountPoint() string { return filepath.Join(s.directory, rootName) }

// KeyFile is empty if the client has no key.
func (s Shared) KeyFile() string {
	file := filepath.Join(s.directory, keyName)
	if _, err := os.Stat(file); err != nil {
		return ""
	}
	return file
}

// Key describes the client's key. It is zero if there is none.
func (s Shared) Key() (tfs.Key, error) {
	var key tfs.Key
	text, err := os.ReadFile(filepath.Join(s.directory, keyInfoName))
	if errors.Is(err, fs.ErrNotExist) {
		return key, nil
	} else if err != nil {
		return key, err
	}
	return key, json.Unmarshal(text, &key)
}

// Below translates an absolute path in the file system to one in the client's mount.
func (s Shared) Below(directory string) (string, error) {
	key, err := s.Key()
	if err != nil {
		return "", err
	}
	rest, inside := strings.CutPrefix(directory+"/", strings.TrimSuffix(key.Path, "/")+"/")
	if !inside {
		return "", status.Errorf(codes.PermissionDenied, "key %q is limited to %q, which does not contain %q",
			key.Name, key.Path, directory)
	}
	return path.Clean("/" + rest), nil
}

// Open returns an O_PATH descriptor of a directory, given by its absolute path in the file system.
// It follows no symbolic link, because the users of the file system control those.
func (s Shared) Open(directory string) (*os.File, error) {
	below, err := s.Below(directory)
	if err != nil {
		return nil, err
	}
	return s.OpenBelow(below, directory)
}

// OpenBelow is Open for a path in the client's mount. Errors name the directory.
func (s Shared) OpenBelow(below, directory string) (*os.File, error) {
	root, err := os.OpenFile(s.MountPoint(), unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	how := unix.OpenHow{
		Flags:   unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_XDEV,
	}
	for {
		switch descriptor, err := unix.Openat2(int(root.Fd()), "."+below, &how); err {
		case nil:
			return os.NewFile(uintptr(descriptor), directory), nil
		case unix.EINTR:
		case unix.ENOENT:
			return nil, status.Errorf(codes.NotFound, "directory %q does not exist in the file system", directory)
		case unix.ELOOP:
			return nil, status.Errorf(codes.InvalidArgument, "path %q contains a symbolic link; use the real path", directory)
		case unix.ENOTDIR:
			return nil, status.Errorf(codes.InvalidArgument, "%q is not a directory", directory)
		default:
			return nil, &fs.PathError{Op: "open", Path: directory, Err: err}
		}
	}
}

// group names the source and the options of the client.
func (s Shared) group() string {
	group, _, _ := strings.Cut(filepath.Base(s.directory), "-")
	return group
}

func (s Shared) hasKey(secret []byte) bool {
	present, err := os.ReadFile(filepath.Join(s.directory, keyName))
	return (err == nil || errors.Is(err, fs.ErrNotExist)) && bytes.Equal(present, secret)
}

// installKey makes the secret the client's key, if it is a key and accept returns nil for it.
func (s Shared) installKey(ctx context.Context, tool tfs.Tool, secret []byte, accept func(tfs.Key) error) error {
	candidate := filepath.Join(s.directory, newKeyName)
	defer os.Remove(candidate)
	if err := os.WriteFile(candidate, secret, 0o600); err != nil {
		return err
	}
	key, err := tool.ShowKey(ctx, candidate)
	if err != nil {
		message := strings.ReplaceAll(status.Convert(err).Message(), candidate, "key")
		return status.Errorf(codes.InvalidArgument, "the Secret does not hold a usable key: %s", message)
	}
	if err := accept(key); err != nil {
		return err
	}
	description, err := json.Marshal(key)
	if err != nil {
		return err
	}
	// The description goes first, so that a key file never lacks one.
	file := filepath.Join(s.directory, keyInfoName)
	if err := os.WriteFile(file+".new", description, 0o600); err != nil {
		return err
	}
	if err := os.Rename(file+".new", file); err != nil {
		return err
	}
	return os.Rename(candidate, filepath.Join(s.directory, keyName))
}

// remove unmounts, which ends the client. It is not recursive, so it cannot reach into the mount.
func (s Shared) remove() error {
	if err := Remove(s.MountPoint()); err != nil {
		return err
	}
	for _, name := range []string{keyName, newKeyName, keyInfoName, keyInfoName + ".new", ""} {
		if err := os.Remove(filepath.Join(s.directory, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
