package driver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/locks"
	"trainfs/deploy/csi/internal/store"
	"trainfs/deploy/csi/internal/tfs"
)

// The clock of synctest advances when all goroutines block, so the timeouts take no time.
func TestWorkOutlivesItsCallAndKeepsOnlyItsOwnLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var held locks.Set
		finish, runs := make(chan struct{}), 0
		slow := func(ctx context.Context) (int, error) {
			<-finish
			if ctx.Err() != nil {
				t.Error("the work was cancelled with its call")
			}
			runs++
			return runs, nil
		}
		for _, want := range []codes.Code{codes.DeadlineExceeded, codes.Aborted} {
			if _, err := exclusively(t.Context(), &held, "a", slow); status.Code(err) != want {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		if got, err := exclusively(t.Context(), &held, "b", func(context.Context) (int, error) { return 7, nil }); got != 7 || err != nil {
			t.Errorf("another subject: got %d, %v", got, err)
		}
		close(finish)
		if got, err := exclusively(t.Context(), &held, "a", slow); got != 2 || err != nil {
			t.Errorf("the retry: got run %d, %v; want run 2", got, err)
		}
	})
}

func TestCopiesAreLimitedForEachFileSystem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limits copyLimits
		gate, finish := limits.gate(storeCall{fileSystem: "a"}, false), make(chan error)
		for range copiesMax {
			go func() { _ = gate(func() error { return <-finish }) }()
		}
		synctest.Wait()
		quick := func() error { return nil }
		if err := gate(quick); status.Code(err) != codes.Unavailable {
			t.Errorf("beyond the limit: got %v", err)
		}
		if err := limits.gate(storeCall{fileSystem: "b"}, false)(quick); err != nil {
			t.Errorf("another file system: got %v", err)
		}
		close(finish)
		synctest.Wait()
		if err := gate(quick); err != nil {
			t.Errorf("afterwards: got %v", err)
		}
	})
}

func TestTheDelayAfterABusySourceGrowsWithTheAttemptAndEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limits copyLimits
		gate := limits.gate(storeCall{subject: "a"}, false)
		for attempt, wait := range map[time.Duration]time.Duration{time.Second: delayMin, time.Hour: delayFactor * time.Hour} {
			_ = gate(func() error {
				time.Sleep(attempt)
				return store.UndoneError{Cause: tfs.ChangingError{Message: "keeps changing"}}
			})
			time.Sleep(wait - time.Second)
			for _, want := range []codes.Code{codes.FailedPrecondition, codes.OK} {
				if err := gate(func() error { return nil }); status.Code(err) != want {
					t.Errorf("after an attempt of %v: got %v, want %v", attempt, err, want)
				}
				time.Sleep(time.Second)
			}
		}
	})
}
