package store

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// Until a reader has its first bytes, other ranges would only compete with them.
	aheadOfReaderBytesMax = 16 << 20
	awaitedPoll           = 3 * time.Millisecond
	usualPoll             = 20 * time.Millisecond
	// A reader that still waits after this long without a request needs more than it has named.
	awaitedIdleMax = 5 * time.Second
	// A download can have this many ranges in flight, however many others share the memory.
	rangesMin = 3
)

// scheduler decides which ranges of a large object are requested, and when. It belongs to one goroutine.
type scheduler struct {
	*download
	group     *errgroup.Group
	rangesMax int64

	// For each block of rangeBytes, the bytes at its start that have not been requested.
	unrequested      []int64
	unrequestedBytes int64
	cursor           int64 // a block

	running map[Range]chan struct{} // with its limit.Rank.Hurry, or nil once that is closed
	ended   chan Range
	endedAt time.Time

	aheadBytes    int64 // that no reader wanted, since the sink is awaited
	ignoresReader bool
}

func newScheduler(d *download, group *errgroup.Group) *scheduler {
	rangesMax := max(d.bucket.Requests/2, 1)
	return &scheduler{download: d, group: group, rangesMax: rangesMax,
		unrequested: evenSizes(d.object.SizeBytes, rangeBytes), unrequestedBytes: d.object.SizeBytes,
		running: map[Range]chan struct{}{}, ended: make(chan Range, rangesMax+Reserve(rangesMax))}
}

func (s *scheduler) run(ctx context.Context) error {
	poll := time.NewTimer(usualPoll)
	defer poll.Stop()
	for s.unrequestedBytes > 0 || len(s.running) > 0 {
		isAwaited := s.isAwaited()
		for _, wanted := range s.sink.Wanted() {
			s.serve(ctx, wanted)
		}
		s.continueInOrder(ctx, isAwaited)
		if isAwaited {
			poll.Reset(awaitedPoll)
		} else {
			poll.Reset(usualPoll)
		}
		select {
		case ended := <-s.ended:
			delete(s.running, ended)
			s.endedAt = time.Now()
		case <-poll.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (s *scheduler) isAwaited() bool {
	if !s.sink.IsAwaited() {
		s.aheadBytes, s.ignoresReader = 0, false
		return false
	}
	if s.aheadBytes > 0 && len(s.running) == 0 && time.Since(s.endedAt) > awaitedIdleMax {
		s.ignoresReader = true
	}
	return !s.ignoresReader
}

func (s *scheduler) serve(ctx context.Context, wanted Range) {
	end := min(wanted.end(), s.object.SizeBytes)
	for offset := max(wanted.Offset, 0); offset < end && len(s.running) < cap(s.ended); offset += rangeBytes - offset%rangeBytes {
		block, skipped := offset/rangeBytes, offset%rangeBytes/pieceBytes*pieceBytes
		if skipped >= s.unrequested[block] {
			continue
		}
		if skipped < rangeBytes/2 { // That is not worth a second request.
			skipped = 0
		}
		s.request(ctx, block, skipped)
	}
	for running, hurry := range s.running {
		if hurry != nil && running.Offset < end && wanted.Offset < running.end() {
			close(hurry)
			s.running[running] = nil
		}
	}
}

func (s *scheduler) continueInOrder(ctx context.Context, isAwaited bool) {
	ranges := s.rangesMax
	// Data that outruns the hasher and the memory would have to be read back.
	if waitingBytes, needsOrder := s.hasher.backlog(); needsOrder {
		shareBytes := max(s.bucket.MemoryBytes/s.bucket.largeDownloads.Load(), rangesMin*rangeBytes)
		ranges = min(ranges, (shareBytes-waitingBytes)/rangeBytes)
	}
	for s.unrequestedBytes > 0 && int64(len(s.running)) < ranges {
		for s.unrequested[s.cursor] == 0 {
			s.cursor = s.blockAfter(s.cursor)
		}
		if isAwaited {
			if s.aheadBytes+s.unrequested[s.cursor] > aheadOfReaderBytesMax {
				return
			}
			s.aheadBytes += s.unrequested[s.cursor]
		}
		s.request(ctx, s.cursor, 0)
	}
}

func (s *scheduler) blockAfter(block int64) int64 { return (block + 1) % int64(len(s.unrequested)) }

func (s *scheduler) request(ctx context.Context, block, skippedBytes int64) {
	next := Range{block*rangeBytes + skippedBytes, s.unrequested[block] - skippedBytes}
	s.unrequested[block], s.cursor = skippedBytes, s.blockAfter(block)
	s.unrequestedBytes -= next.Length
	s.running[next] = make(chan struct{})
	rank := s.rank
	rank.Hurry = s.running[next]
	s.group.Go(func() error {
		err := s.copyRange(ctx, rank, next)
		if err == nil {
			s.ended <- next
		}
		return err
	})
}
