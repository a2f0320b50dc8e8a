// Package tfs runs the tfs(1) program, without a shell. Its errors are gRPC statuses.
package tfs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/volume"
)

const (
	timeout     = 2 * time.Minute
	usageStatus = 4 // The command line is invalid. Other exit statuses are error numbers.
	// A message becomes part of a Kubernetes event.
	messageBytesMax = 1024
	// inherited names the directory that a command gets as its first extra descriptor. Unlike a
	// path, it cannot be redirected after the driver has checked it.
	inherited = "/proc/self/fd/3/."
)

// Environment is for trainfs programs. It keeps them from using any key but the one they are given.
func Environment() []string {
	return []string{"PATH=" + os.Getenv("PATH"), "TRAINFS_KEY_DIR=/nonexistent"}
}

// Tool runs commands with one key.
type Tool struct {
	Program string
	KeyFile string // Empty for a file system without keys.
}

// Key describes a key file. It holds no secret.
type Key struct {
	Name       string `json:"name"`
	ID         string `json:"id"`
	Generation uint32 `json:"generation"`
	Role       string `json:"role"`
	// Path is the directory to which the key is limited, if any.
	Path string `json:"path"`
}

// Usage is the state of one resource of a quota. A limit of 0 means none.
type Usage struct {
	Used      uint64 `json:"used"`
	SoftLimit uint64 `json:"soft_limit"`
	HardLimit uint64 `json:"hard_limit"`
}

// Quota is the state of a project, summed over all MDTs.
type Quota struct {
	Bytes  Usage `json:"bytes"`
	Inodes Usage `json:"inodes"`
}

// ShowKey checks and describes a key file.
func (t Tool) ShowKey(ctx context.Context, file string) (Key, error) {
	var key Key
	err := t.query(ctx, &key, "key", "show", "--json", file)
	return key, err
}

// Quota returns the quota of a project on the file system of that mount.
func (t Tool) Quota(ctx context.Context, mountPoint string, project uint32) (Quota, error) {
	var quotas []Quota
	if err := t.query(ctx, &quotas, "quota", "--json", "-p", fmt.Sprint(project), mountPoint); err != nil {
		return Quota{}, err
	}
	if len(quotas) != 1 {
		return Quota{}, status.Errorf(codes.Internal, "tfs quota printed %d quotas instead of one", len(quotas))
	}
	return quotas[0], nil
}

// SetLimit sets a project's hard limit on space, in whole KiB. 0 removes it.
func (t Tool) SetLimit(ctx context.Context, mountPoint string, project uint32, limitBytes int64) error {
	_, err := t.run(ctx, nil, "setquota", "-p", fmt.Sprint(project), "-B", fmt.Sprintf("%dk", limitBytes>>10), mountPoint)
	return err
}

// SetProject gives a directory a project that new files inherit.
func (t Tool) SetProject(ctx context.Context, directory *os.File, project uint32) error {
	_, err := t.run(ctx, directory, "project", "-d", "-s", "-p", fmt.Sprint(project), inherited)
	return err
}

// EndInheritance lets entries of any project into a directory, which keeps its own project.
func (t Tool) EndInheritance(ctx context.Context, directory *os.File) error {
	_, err := t.run(ctx, directory, "project", "-d", "-C", "-k", inherited)
	return err
}

// SetLayout sets the default layout of a directory. An empty layout leaves the inherited one.
func (t Tool) SetLayout(ctx context.Context, directory *os.File, layout volume.Layout) error {
	if layout == (volume.Layout{}) {
		return nil
	}
	arguments := []string{"setstripe"}
	if layout.StripeCount != 0 {
		arguments = append(arguments, fmt.Sprintf("--stripe-count=%d", layout.StripeCount))
	}
	if layout.StripeBytes != 0 {
		arguments = append(arguments, fmt.Sprintf("--stripe-size=%dK", layout.StripeBytes>>10))
	}
	if layout.Copies != 0 {
		arguments = append(arguments, fmt.Sprintf("--copies=%d", layout.Copies))
	}
	if layout.Pool != "" {
		arguments = append(arguments, "--pool="+layout.Pool)
	}
	_, err := t.run(ctx, directory, append(arguments, inherited)...)
	return err
}

// RestartClient hands a mount to the program that is now at its client's path.
func (t Tool) RestartClient(ctx context.Context, mountPoint string) error {
	_, err := t.run(ctx, nil, "client", "restart", mountPoint)
	return err
}

func (t Tool) query(ctx context.Context, result any, arguments ...string) error {
	output, err := t.run(ctx, nil, arguments...)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(output, result); err != nil {
		return status.Errorf(codes.Internal, "cannot parse the output of tfs %s: %v", arguments[0], err)
	}
	return nil
}

func (t Tool) run(ctx context.Context, directory *os.File, arguments ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if directory == nil {
		return t.execute(ctx, nil, arguments...)
	}
	return t.execute(ctx, []*os.File{directory}, arguments...)
}

// execute has no time limit of its own.
func (t Tool) execute(ctx context.Context, directories []*os.File, arguments ...string) ([]byte, error) {
	name := arguments[0]
	if t.KeyFile != "" {
		arguments = append([]string{"--key", t.KeyFile}, arguments...)
	}
	command := exec.CommandContext(ctx, t.Program, arguments...)
	command.Env = Environment()
	command.ExtraFiles = directories
	output, err := command.Output()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return output, nil
	case ctx.Err() != nil:
		return nil, status.Errorf(codes.DeadlineExceeded, "tfs %s did not finish in time; check `tfs health`", name)
	case errors.As(err, &exit) && exit.Exited():
		message := strings.ReplaceAll(string(bytes.TrimSpace(exit.Stderr)), inherited, "the volume")
		return nil, exitError{exit.ExitCode(), strings.ToValidUTF8(message[:min(len(message), messageBytesMax)], "?")}
	}
	return nil, status.Errorf(codes.Internal, "cannot run tfs %s: %v", name, err)
}

type exitError struct {
	exitStatus int
	message    string
}

func (e exitError) Error() string              { return e.message }
func (e exitError) GRPCStatus() *status.Status { return status.New(codeOf(e.exitStatus), e.message) }

// IsNoSpace reports whether a command has failed with ENOSPC.
func IsNoSpace(err error) bool { return errnoOf(err) == syscall.ENOSPC }

// errnoOf returns 0 unless a command has exited with an error.
func errnoOf(err error) syscall.Errno {
	var exit exitError
	errors.As(err, &exit)
	return syscall.Errno(exit.exitStatus)
}

func codeOf(exitStatus int) codes.Code {
	switch syscall.Errno(exitStatus) {
	case usageStatus, syscall.EINVAL, syscall.ERANGE:
		return codes.InvalidArgument
	case syscall.EPERM, syscall.EACCES:
		return codes.PermissionDenied
	case syscall.ENOTCONN, syscall.ETIMEDOUT:
		return codes.Unavailable
	}
	return codes.Internal
}
