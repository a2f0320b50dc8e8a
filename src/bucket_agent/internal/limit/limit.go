// Package limit shares a quantity, such as requests in flight or bytes of memory, among tasks.
package limit

import (
	"context"
	"slices"
	"sort"
	"sync"
)

// Rank orders the waiters: urgent ones first, and then older tasks. So a few large files end soon,
// instead of many at once much later.
type Rank struct {
	Urgent   bool
	Sequence uint64
	Hurry    <-chan struct{} // Closing it moves the waiter before all tasks. It can be nil.
}

func (r Rank) before(other Rank) bool {
	if r.Urgent != other.Urgent {
		return r.Urgent
	}
	return r.Sequence < other.Sequence
}

// Limit is a weighted semaphore. Urgent callers may exceed its capacity by a reserve. Thread-safe.
type Limit struct {
	capacity, reserve int64

	mutex   sync.Mutex
	used    int64
	waiters []*waiter
}

type waiter struct {
	rank    Rank
	amount  int64
	granted chan struct{}
}

func New(capacity, reserve int64) *Limit { return &Limit{capacity: capacity, reserve: reserve} }

// Acquire waits for the amount. An amount above the capacity takes all of the capacity.
func (l *Limit) Acquire(ctx context.Context, rank Rank, amount int64) (release func(), err error) {
	w := &waiter{rank, min(amount, l.capacity), make(chan struct{})}
	l.mutex.Lock()
	l.enqueue(w)
	l.mutex.Unlock()
	for hurry := rank.Hurry; ; hurry = nil {
		select {
		case <-w.granted:
			return sync.OnceFunc(func() { l.leave(w) }), nil
		case <-hurry:
			l.promote(w)
		case <-ctx.Done():
			l.leave(w)
			return nil, context.Cause(ctx)
		}
	}
}

func (l *Limit) promote(w *waiter) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if i := slices.Index(l.waiters, w); i >= 0 {
		l.waiters, w.rank = slices.Delete(l.waiters, i, i+1), Rank{Urgent: true}
		l.enqueue(w)
	}
}

func (l *Limit) leave(w *waiter) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	select {
	case <-w.granted:
		l.used -= w.amount
	default:
		l.waiters = slices.DeleteFunc(l.waiters, func(other *waiter) bool { return other == w })
	}
	l.grant()
}

func (l *Limit) enqueue(w *waiter) {
	place := sort.Search(len(l.waiters), func(i int) bool { return w.rank.before(l.waiters[i].rank) })
	l.waiters = slices.Insert(l.waiters, place, w)
	l.grant()
}

func (l *Limit) grant() {
	for len(l.waiters) > 0 {
		first, allowed := l.waiters[0], l.capacity
		if first.rank.Urgent {
			allowed += l.reserve
		}
		if l.used+first.amount > allowed {
			return
		}
		l.used += first.amount
		l.waiters = l.waiters[1:]
		close(first.granted)
	}
}
