package limit

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
)

func TestOrderReserveAndCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := New(2, 1)
		releaseAll, _ := limit.Acquire(t.Context(), Rank{}, 100)
		releaseReserve, _ := limit.Acquire(t.Context(), Rank{Urgent: true}, 1)

		cancelled, cancel := context.WithCancel(t.Context())
		go limit.Acquire(cancelled, Rank{Sequence: 1}, 2)
		order := make(chan uint64, 3)
		for _, rank := range []Rank{{Sequence: 3}, {Sequence: 2}, {Urgent: true, Sequence: 4}} {
			go func() {
				release, _ := limit.Acquire(t.Context(), rank, 2)
				order <- rank.Sequence
				release()
			}()
		}
		synctest.Wait()
		cancel()
		releaseReserve()
		releaseReserve()
		if synctest.Wait(); len(order) != 0 {
			t.Fatal("the limit was exceeded")
		}
		releaseAll()
		got := []uint64{<-order, <-order, <-order}
		if synctest.Wait(); !slices.Equal(got, []uint64{4, 2, 3}) || limit.used != 0 {
			t.Fatalf("the order is %v, and %d is in use", got, limit.used)
		}
	})
}
