package store

// The entries of work/. Each is one attempt, named KIND.NAME.RANDOM. An attempt whose subject is not
// locked has been interrupted.

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"path"
	"regexp"
	"slices"
	"strings"
)

const (
	volumeKind   = "volume"
	snapshotKind = "snapshot"
)

var attemptName = regexp.MustCompile(`^((volume|snapshot)\.([a-z0-9_-]+))\.[A-Z2-7]+(\.abandoned)?$`)

// Gate runs the work for a snapshot or a clone that does not exist yet, or refuses to.
type Gate func(copyTree func() error) error

// UndoneError is the failure of a snapshot or a clone of which nothing exists.
type UndoneError struct{ Cause error }

func (e UndoneError) Error() string { return e.Cause.Error() }
func (e UndoneError) Unwrap() error { return e.Cause }

// beginAttempt discards earlier attempts, and returns a new, empty entry. The caller has the lock.
func (s *Store) beginAttempt(ctx context.Context, subject string) (string, error) {
	if err := s.prepareEach(true, workDirectory); err != nil {
		return "", err
	}
	if err := s.discardAttempts(ctx, subject); err != nil {
		return "", err
	}
	entry := path.Join(workDirectory, subject+"."+rand.Text())
	return entry, s.root.Mkdir(entry, 0o700)
}

// failAttempt cleans up at once, because Kubernetes does not delete what it failed to create.
// It returns the cause, as an UndoneError if neither the target nor any attempt at it exists.
func (s *Store) failAttempt(ctx context.Context, entry, target string, cause error) error {
	if err := RetryStale(func() error { return s.discard(ctx, path.Base(entry)) }); err != nil {
		slog.Warn("cannot remove an unfinished clone or snapshot; a later call will", "entry", entry, "error", err)
		return cause
	}
	// If the locks were lost, another controller can be at work. Its entry moves in this order.
	subject := strings.TrimSuffix(path.Base(entry), path.Ext(entry))
	names, err := s.list(workDirectory)
	if err != nil || slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, subject+".") }) {
		return cause
	}
	if _, err := s.root.Lstat(target); !errors.Is(err, fs.ErrNotExist) {
		return cause
	}
	return UndoneError{cause}
}

func (s *Store) discardAttempts(ctx context.Context, subject string) error {
	names, err := s.list(workDirectory)
	if err != nil {
		return err
	}
	for _, name := range names {
		if parts := attemptName.FindStringSubmatch(name); parts != nil && parts[1] == subject {
			if err := s.discard(ctx, name); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Store) discard(ctx context.Context, base string) error {
	entry := path.Join(workDirectory, base)
	if !strings.HasSuffix(entry, abandonedSuffix) {
		// If its controller is still at work, it can no longer publish the entry.
		if err := s.rename(entry, entry+abandonedSuffix); ignoreMissing(err) != nil {
			return err
		}
		entry += abandonedSuffix
	}
	parts := attemptName.FindStringSubmatch(base)
	if parts[2] == volumeKind {
		return s.purge(ctx, entry, parts[3])
	}
	return s.purgeSnapshot(ctx, entry, parts[3])
}

// Sweep removes the interrupted attempts that Kubernetes has not repeated. It can take hours.
func (s *Store) Sweep(ctx context.Context) error {
	names, err := s.list(workDirectory)
	if err != nil || len(names) == 0 {
		return err
	}
	if err := s.prepareEach(false, workDirectory); err != nil {
		return err
	}
	for _, name := range names {
		parts := attemptName.FindStringSubmatch(name)
		if parts == nil {
			continue
		}
		unlock, lockErr := s.tryLock(parts[1])
		if err = errors.Join(err, lockErr); unlock != nil {
			err = errors.Join(err, s.discard(ctx, name))
			unlock()
		}
	}
	return err
}
