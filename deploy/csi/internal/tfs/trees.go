package tfs

// The commands that work on whole trees. They can take hours, so they have no time limit.

import (
	"context"
	"os"
	"path"
	"strings"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The directories that a command gets as its first and second extra descriptors, before a name.
const (
	inFirst  = "/proc/self/fd/3/"
	inSecond = "/proc/self/fd/4/"
)

// Clone clones a directory to a new entry of another one.
func (t Tool) Clone(ctx context.Context, source, parent *os.File, name string, perFile bool) error {
	arguments := withConsistency(perFile, "clone")
	_, err := t.execute(ctx, []*os.File{source, parent}, append(arguments, inherited, inSecond+name)...)
	return copyError(err, "cloneConsistency: perFile in the StorageClass")
}

// CreateSnapshot makes DIRECTORY/.snapshots/NAME.
func (t Tool) CreateSnapshot(ctx context.Context, directory *os.File, name string, perFile bool) error {
	arguments := withConsistency(perFile, "snapshot", "create")
	_, err := t.execute(ctx, []*os.File{directory}, append(arguments, inherited, name)...)
	return copyError(err, "consistency: perFile in the VolumeSnapshotClass")
}

func withConsistency(perFile bool, command ...string) []string {
	if perFile {
		command = append(command, "--per-file")
	}
	return append(command, "--")
}

// ChangingError means that a tree changed during each pass of its copy.
type ChangingError struct{ Message string }

func (e ChangingError) Error() string { return e.Message }

// GRPCStatus gives the error a final code.
func (e ChangingError) GRPCStatus() *status.Status {
	return status.New(codes.FailedPrecondition, e.Message)
}

// copyError gives a final code to the failures that last. After any other code, Kubernetes keeps an
// object that the user has deleted until a retry succeeds.
func copyError(err error, perFileSetting string) error {
	switch errnoOf(err) {
	case syscall.EBUSY:
		message, _, _ := strings.Cut(err.Error(), "; try again")
		return ChangingError{message + "; pause the pods that write to the volume, or set " + perFileSetting}
	case syscall.EMLINK, syscall.EOPNOTSUPP, syscall.EEXIST, syscall.EMFILE, syscall.ENAMETOOLONG:
		return status.Error(codes.FailedPrecondition, err.Error())
	case syscall.ENOSPC, syscall.EDQUOT:
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	return err
}

// DeleteSnapshot deletes DIRECTORY/.snapshots/NAME. A command that is still making it then fails.
func (t Tool) DeleteSnapshot(ctx context.Context, directory *os.File, name string) error {
	_, err := t.execute(ctx, []*os.File{directory}, "snapshot", "delete", "--", inherited, name)
	return err
}

// RemoveTree removes what rm -r would, and goes on after an error.
func (t Tool) RemoveTree(ctx context.Context, parent *os.File, name string) error {
	_, err := t.execute(ctx, []*os.File{parent}, "rm", "-rf", "--", inFirst+name)
	return err
}

// RemoveSealedTree also removes the seals of snapshots, but stops at the first error.
func (t Tool) RemoveSealedTree(ctx context.Context, parent *os.File, name string) error {
	_, err := t.execute(ctx, []*os.File{parent}, "rm", "-rf", "--unseal", "--", inFirst+name)
	return err
}

// Unschedule removes the snapshot schedules of a directory and of those below it. The directory is
// an absolute path in the mount.
func (t Tool) Unschedule(ctx context.Context, mountPoint, directory string) error {
	var schedules []struct {
		FID  string `json:"fid"`
		Path string `json:"path"`
	}
	if err := t.query(ctx, &schedules, "snapshot", "schedules", "--json", mountPoint); errnoOf(err) == syscall.EOPNOTSUPP {
		return nil // The feature level has no schedules.
	} else if err != nil {
		return err
	}
	for _, each := range schedules {
		if !strings.HasPrefix(each.Path+"/", path.Join(mountPoint, directory)+"/") {
			continue
		}
		_, err := t.run(ctx, nil, "snapshot", "unschedule", "--fid", each.FID, mountPoint)
		if err != nil && errnoOf(err) != syscall.ENOENT {
			return err
		}
	}
	return nil
}
