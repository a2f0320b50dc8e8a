package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"

	"trainfs/deploy/csi/internal/client"
	"trainfs/deploy/csi/internal/driver"
	"trainfs/deploy/csi/internal/mounter"
	"trainfs/deploy/csi/internal/mounts"
	"trainfs/deploy/csi/internal/tfs"
	"trainfs/deploy/csi/internal/volume"
)

const (
	// The controller keeps a mount between calls, which tend to come in bursts.
	controllerLinger = time.Minute
	lockPollInterval = 100 * time.Millisecond
)

func (o options) mounterSocket() string { return filepath.Join(o.stateDirectory, "mounter.sock") }

// The controller runs its clients itself, because no pod depends on them.
func runController(ctx context.Context, o options) error {
	launcher := &client.Launcher{Program: o.client}
	defer launcher.Stop()
	return servePlugin(ctx, o, launcher, controllerLinger, func(server *grpc.Server, pool *mounts.Pool) {
		csi.RegisterControllerServer(server, &driver.Controller{ConfigFile: o.config, ClientOptions: o.clientOptions,
			TfsProgram: o.tfs, Pool: pool})
	})
}

func runNode(ctx context.Context, o options) error {
	remote := mounter.NewRemote(o.mounterSocket())
	return servePlugin(ctx, o, remote, 0, func(server *grpc.Server, pool *mounts.Pool) {
		csi.RegisterNodeServer(server, &driver.Node{ID: o.nodeID, ConfigFile: o.config, ClientOptions: o.clientOptions,
			Pool: pool})
		go remote.KeepProgram(ctx, o.client, o.restartClients)
	})
}

// servePlugin does not wait for running calls at the end, because each can be interrupted anywhere.
func servePlugin(ctx context.Context, o options, starter mounts.Starter, linger time.Duration,
	register func(*grpc.Server, *mounts.Pool)) error {
	if _, err := volume.LoadConfig(o.config, o.clientOptions); err != nil {
		return err
	}
	if err := lockState(ctx, o.stateDirectory, "plugin.lock"); err != nil {
		return err
	}
	pool, err := mounts.NewPool(filepath.Join(o.stateDirectory, "clients"), starter, tfs.Tool{Program: o.tfs}, linger)
	if err != nil {
		return err
	}
	listener, err := listen(o.endpoint)
	if err != nil {
		return err
	}
	server := driver.NewServer(o.driverName, version)
	register(server, pool)
	go pool.Run(ctx)
	context.AfterFunc(ctx, server.Stop)
	return unlessStopped(ctx, server.Serve(listener))
}

func runMounter(ctx context.Context, o options) error {
	if err := lockState(ctx, o.stateDirectory, "mounter.lock"); err != nil {
		return err
	}
	server, err := mounter.NewServer(o.client, o.programDirectory, o.cacheDirectory, tfs.Tool{Program: o.tfs})
	if err != nil {
		return err
	}
	if err := detachClients(server, o); err != nil {
		return err
	}
	defer server.Stop()
	listener, err := listen(o.mounterSocket())
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	return unlessStopped(ctx, http.Serve(listener, server.Handler()))
}

// detachClients falls back to the container only if the node cannot have a home. After any other
// error the kubelet must try again, because clients of earlier mounters may be waiting for adoption.
func detachClients(server *mounter.Server, o options) error {
	if o.clientCgroup == "" {
		slog.Info("the mounts of this node end with this pod")
		return nil
	}
	switch err := server.UseHome(filepath.Join(o.stateDirectory, "home"), o.clientCgroup, o.clientCPUWeight); {
	case err == nil:
		slog.Info("the mounts of this node outlive this pod")
	case errors.Is(err, client.ErrNoHome):
		slog.Warn("the mounts of this node end with this pod", "error", err)
	default:
		return fmt.Errorf("cannot run clients outside this container: %w; if this persists, "+
			"see mounter.detachClients in docs/operators/kubernetes.md", err)
	}
	return nil
}

func unlessStopped(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// lockState creates the state directory, and waits for the previous process of this role to exit.
// The lock is held until this process exits.
func lockState(ctx context.Context, directory, name string) error {
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return err
	}
	// The kubelet creates the directory for everybody to read, and it leads to whole file systems.
	if err := os.Chmod(directory, 0o700); err != nil {
		return err
	}
	file := filepath.Join(directory, name)
	descriptor, err := syscall.Open(file, syscall.O_RDWR|syscall.O_CREAT|syscall.O_CLOEXEC, 0o600)
	if err != nil {
		return &fs.PathError{Op: "open", Path: file, Err: err}
	}
	for first := true; ctx.Err() == nil; first = false {
		if err := syscall.Flock(descriptor, syscall.LOCK_EX|syscall.LOCK_NB); err != syscall.EWOULDBLOCK {
			return os.NewSyscallError("flock", err)
		}
		if first {
			slog.Info("waiting for another process to release the state directory", "lock", file)
		}
		time.Sleep(lockPollInterval)
	}
	return ctx.Err()
}

// listen replaces the socket that a killed process has left.
func listen(socket string) (net.Listener, error) {
	if info, err := os.Lstat(socket); err == nil && info.Mode().Type() == fs.ModeSocket {
		if err := os.Remove(socket); err != nil {
			return nil, err
		}
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return nil, fmt.Errorf("cannot create the socket: %w", err)
	}
	return listener, os.Chmod(socket, 0o600)
}
