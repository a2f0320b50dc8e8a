package store

import (
	"context"
	"errors"
	"time"
)

// How long one step waits out throttling or an expired token. Another agent may do better, so the wait has to end.
const patience = 5 * time.Minute

// Pause returns false if the context ends first.
func Pause(ctx context.Context, duration time.Duration) bool {
	select {
	case <-time.After(duration):
		return true
	case <-ctx.Done():
		return false
	}
}

// retries counts the consecutive failures of one step.
type retries struct {
	all, counted int
	since        time.Time
}

// wait pauses before the next attempt, or returns false. Temporary errors use up none of the attempts.
func (r *retries) wait(ctx context.Context, err error, attempts int) bool {
	failure, found := errors.AsType[*Error](err)
	if !found || failure.Reason != Unavailable {
		return false
	}
	if r.all++; r.all == 1 {
		r.since = time.Now()
	}
	if !failure.isTemporary {
		r.counted++
	}
	if r.counted >= attempts || time.Since(r.since) >= patience {
		return false
	}
	select {
	case <-time.After(min(100*time.Millisecond<<min(r.all, 6), 5*time.Second)):
		return true
	case <-failure.retired:
	case <-ctx.Done():
	}
	return false
}

// Persist repeats a step of a long task while the bucket is unavailable.
func Persist[T any](ctx context.Context, attempts int, step func() (T, error)) (T, error) {
	var failures retries
	for {
		if result, err := step(); !failures.wait(ctx, err, attempts) {
			return result, err
		}
	}
}
