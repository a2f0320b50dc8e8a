package driver

// Limits on the copies of trees that snapshots and clones need.

import (
	"errors"
	"maps"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/store"
	"trainfs/deploy/csi/internal/tfs"
)

const (
	// copiesMax is for each file system. It limits the memory of tfs, and leaves most of callsMax to other calls.
	copiesMax = 16
	// Each attempt slows the writers of a busy volume down, and the sidecars retry for ever. So after
	// "keeps changing", the next attempt waits for a multiple of the time that the last one took.
	delayFactor = 10
	delayMin    = 5 * time.Minute
	delaysMax   = 1024
)

type copyLimits struct {
	running callCounts
	mutex   sync.Mutex
	delays  map[string]delay // By subject, so a new VolumeSnapshot or claim starts at once.
}

type delay struct {
	reason string
	until  time.Time
}

func (l *copyLimits) gate(call storeCall, perFile bool) store.Gate {
	return func(copyTree func() error) error {
		if err := l.delayOf(call.subject); err != nil && !perFile {
			return err
		}
		defer l.running.add(call.fileSystem, -1)
		if l.running.add(call.fileSystem, 1) > copiesMax {
			return status.Errorf(codes.Unavailable, "%d snapshots and clones are already being made on file system %q",
				copiesMax, call.fileSystem)
		}
		start := time.Now()
		err := copyTree()
		var undone store.UndoneError
		if errors.As(err, &undone) {
			err = undone.Cause
			// With a final code, Kubernetes lets the user delete the object and its source.
			if status.Code(asStatus(err)) == codes.Internal {
				return status.Error(codes.FailedPrecondition, status.Convert(err).Message())
			}
		}
		if errors.As(err, &tfs.ChangingError{}) {
			l.addDelay(call.subject, delay{err.Error(), time.Now().Add(max(delayMin, delayFactor*time.Since(start)))})
		}
		return err
	}
}

func (l *copyLimits) addDelay(subject string, added delay) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.delays == nil {
		l.delays = map[string]delay{}
	}
	maps.DeleteFunc(l.delays, func(_ string, old delay) bool { return time.Now().After(old.until) })
	if len(l.delays) < delaysMax {
		l.delays[subject] = added
	}
}

func (l *copyLimits) delayOf(subject string) error {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	found := l.delays[subject]
	if !time.Now().Before(found.until) {
		return nil
	}
	return status.Errorf(codes.FailedPrecondition, "%s; the next attempt is after %s", found.reason, found.until.UTC().Format(time.RFC3339))
}
