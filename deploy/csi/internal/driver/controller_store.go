package driver

// How the controller's calls reach the store of a file system.

import (
	"context"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/mounts"
	"trainfs/deploy/csi/internal/store"
	"trainfs/deploy/csi/internal/volume"
)

const (
	// callsMax limits the running calls of each file system, so that a hung one cannot use up the threads.
	callsMax = 256
	// The sidecars retry at least every five minutes.
	lateFailureAgeMax = 15 * time.Minute
	lateFailuresMax   = 1024
)

// The controller reads no file data, and its operations must be durable when they return, so it does
// not use the file system's mount options.
var controllerOptions = []string{"memory_cache=0", "entry_cache=65536", "nowrite_behind"}

type storeCall struct {
	fileSystem   string
	subject      string // Calls with the same subject run one after the other.
	secrets      map[string]string
	createsStore bool
	// longWork names work that can outlast its call. If it then fails, the retry gets the error.
	longWork string
}

// withStore runs work on the store of a file system.
func withStore[T any](ctx context.Context, c *Controller, call storeCall, work func(context.Context, *store.Store) (T, error)) (T, error) {
	var none T
	fileSystem, err := c.fileSystem(call.fileSystem)
	if err != nil {
		return none, err
	}
	caller, cancel := context.WithCancel(ctx)
	defer cancel()
	lateKey := call.longWork + " " + call.subject
	return withClient(ctx, c, call.subject, fileSystem, call.secrets, func(ctx context.Context, shared mounts.Shared) (result T, err error) {
		if key, err := shared.Key(); err != nil {
			return none, err
		} else if key.Role != "" && key.Role != "admin" {
			return none, status.Errorf(codes.PermissionDenied,
				"the controller needs an admin key to set quotas, but its Secret has the %s key %q", key.Role, key.Name)
		}
		if err = c.late.take(lateKey); err == nil {
			err = c.openStore(shared, fileSystem, call.createsStore, func(volumes *store.Store) (err error) {
				result, err = work(ctx, volumes)
				return err
			})
		}
		if err != nil && call.longWork != "" && caller.Err() != nil {
			c.late.put(lateKey, err)
		}
		if err == nil && (call.longWork != "" || call.createsStore) {
			go c.sweep(ctx, fileSystem, call.secrets)
		}
		return result, err
	})
}

func (c *Controller) openStore(shared mounts.Shared, fileSystem volume.FileSystem, create bool, work func(*store.Store) error) error {
	err := store.RetryStale(func() error {
		volumes, err := store.Open(shared, c.TfsProgram, fileSystem.Directory, create)
		if err != nil {
			return err
		}
		defer volumes.Close()
		return work(volumes)
	})
	// The mount point means nothing to the reader of an event.
	failure := status.Convert(asStatus(err))
	return status.Error(failure.Code(), strings.ReplaceAll(failure.Message(), shared.MountPoint()+"/", "/"))
}

// sweep follows other calls, because only those bring a key.
func (c *Controller) sweep(ctx context.Context, fileSystem volume.FileSystem, secrets map[string]string) {
	if !c.sweeps.TryLock(fileSystem.Name) {
		return
	}
	defer c.sweeps.Unlock(fileSystem.Name)
	shared, err := acquire(ctx, c.Pool, fileSystem.Source, controllerOptions, []byte(secrets[secretKey]))
	if err == nil {
		defer c.Pool.Release(shared)
		err = c.openStore(shared, fileSystem, false, func(volumes *store.Store) error { return volumes.Sweep(ctx) })
	}
	if err != nil {
		slog.Warn("cannot remove unfinished clones and snapshots", "fileSystem", fileSystem.Name, "error", err)
	}
}

// withClient runs work under the lock of its subject, with the file system mounted.
func withClient[T any](ctx context.Context, c *Controller, subject string, fileSystem volume.FileSystem, secrets map[string]string,
	work func(context.Context, mounts.Shared) (T, error)) (T, error) {
	var none T
	key, err := keyFrom(secrets)
	if err != nil {
		return none, err
	}
	return exclusively(ctx, &c.subjects, subject, func(ctx context.Context) (T, error) {
		defer c.calls.add(fileSystem.Name, -1)
		if c.calls.add(fileSystem.Name, 1) > callsMax {
			return none, status.Errorf(codes.Unavailable, "%d calls are already running on file system %q", callsMax, fileSystem.Name)
		}
		shared, err := acquire(ctx, c.Pool, fileSystem.Source, controllerOptions, key)
		if err != nil {
			return none, err
		}
		defer c.Pool.Release(shared)
		return work(ctx, shared)
	})
}

type callCounts struct {
	mutex        sync.Mutex
	byFileSystem map[string]int
}

func (c *callCounts) add(fileSystem string, change int) int {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.byFileSystem == nil {
		c.byFileSystem = map[string]int{}
	}
	c.byFileSystem[fileSystem] += change
	return c.byFileSystem[fileSystem]
}

// lateFailures has the errors that came after their callers' deadlines. Without it, each retry would
// start the work again and time out, and Kubernetes would never show why the work fails.
type lateFailures struct {
	mutex  sync.Mutex
	byWork map[string]lateFailure
}

type lateFailure struct {
	err error
	at  time.Time
}

func (l *lateFailures) put(work string, err error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.byWork == nil {
		l.byWork = map[string]lateFailure{}
	}
	maps.DeleteFunc(l.byWork, func(_ string, old lateFailure) bool { return time.Since(old.at) > lateFailureAgeMax })
	if len(l.byWork) < lateFailuresMax {
		l.byWork[work] = lateFailure{err, time.Now()}
	}
}

func (l *lateFailures) take(work string) error {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	failure := l.byWork[work]
	delete(l.byWork, work)
	if time.Since(failure.at) > lateFailureAgeMax {
		return nil
	}
	return failure.err
}
