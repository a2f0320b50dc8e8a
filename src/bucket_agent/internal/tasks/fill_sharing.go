package tasks

import (
	"context"
	"slices"
	"sync"
	"time"

	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

const (
	// An object of up to this size is verified before its first byte is read.
	verifiedFirstBytesMax = 16 << 20
	sharedBlockBytes      = 1 << 20 // clients wait for blocks of this size
	shareWait             = 2 * time.Second
	// While readers wait, the agent asks this often for further ones. Each sync costs the MDS a command, so it
	// also syncs at most this often.
	shareInterval = 50 * time.Millisecond
)

// sharedFill is a store.Sink that lets blocked readers use the parts of a download as they arrive. It syncs
// them first, because an OST that has lost its memory would serve zeros. Thread-safe.
type sharedFill struct {
	*unnamedFile
	arrival chan struct{} // a wanted block was written

	mutex         sync.Mutex
	written       []bool  // by block
	wanted        []int64 // offsets
	firstSharedAt time.Time
	hasEnded      bool
}

// share returns once it knows which bytes are wanted first.
func share(ctx context.Context, target *unnamedFile) *sharedFill {
	// The last block is left out, because a read of it waits for the check.
	s := &sharedFill{unnamedFile: target, arrival: make(chan struct{}, 1), written: make([]bool, (target.task.File.SizeBytes-1)/sharedBlockBytes)}
	request := protocol.ShareFill{Origin: target.task.File.Origin}
	if s.exchange(request) {
		go s.serve(ctx, request)
	}
	return s
}

// end reports whether a reader may have seen any of the data.
func (s *sharedFill) end() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.hasEnded, s.wanted = true, nil
	return !s.firstSharedAt.IsZero()
}

func (s *sharedFill) serve(ctx context.Context, request protocol.ShareFill) {
	defer s.end()
	request.WaitMilliseconds = int(shareWait.Milliseconds())
	for syncedAt := (time.Time{}); s.exchange(request) && ctx.Err() == nil; {
		if !s.awaitWanted(ctx) || !store.Pause(ctx, time.Until(syncedAt.Add(shareInterval))) {
			continue
		}
		syncedAt, request.Ranges = time.Now(), s.writtenRanges()
		if s.sync() != nil || !s.noteShared() {
			return
		}
		request.Fill = s.inode
	}
}

// After an error, as from an older MDS, the readers wait for the whole object.
func (s *sharedFill) exchange(request protocol.ShareFill) bool {
	reply, err := s.cluster.Call(s.task.File.Inode, protocol.Request{ShareFill: &request})
	if err != nil {
		logs.Debug("cannot share parts of %q: %v", request.Origin.Key, err)
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.wanted = reply.Wanted
	return err == nil && !s.hasEnded
}

// awaitWanted reports whether a wanted block is written, now or soon.
func (s *sharedFill) awaitWanted(ctx context.Context) bool {
	for timeout := time.After(shareInterval); ; {
		s.mutex.Lock()
		isIdle, isReady := len(s.wanted) == 0, slices.ContainsFunc(s.wanted, s.isWritten)
		s.mutex.Unlock()
		if isIdle || isReady {
			return isReady
		}
		select {
		case <-s.arrival:
		case <-timeout:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

func (s *sharedFill) canShare(offset int64) bool {
	return offset >= 0 && offset/sharedBlockBytes < int64(len(s.written))
}

func (s *sharedFill) isWritten(offset int64) bool {
	return s.canShare(offset) && s.written[offset/sharedBlockBytes]
}

// If there are too many, it prefers those that readers wait for.
func (s *sharedFill) writtenRanges() (numbers []int64) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for block := 0; block < len(s.written); block++ {
		start := int64(block) * sharedBlockBytes
		for block < len(s.written) && s.written[block] {
			block++
		}
		end := int64(block) * sharedBlockBytes
		isInside := func(offset int64) bool { return start <= offset && offset < end }
		if start < end && (len(numbers)/2+len(s.wanted) < protocol.SharedRangesMax || slices.ContainsFunc(s.wanted, isInside)) {
			numbers = append(numbers, start, end-start)
		}
	}
	return numbers
}

func (s *sharedFill) noteShared() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if !s.hasEnded && s.firstSharedAt.IsZero() {
		s.firstSharedAt = time.Now()
	}
	return !s.hasEnded
}

func (s *sharedFill) WriteAt(data []byte, offset int64) (int, error) {
	count, err := s.unnamedFile.WriteAt(data, offset)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	end := min((offset+int64(count))/sharedBlockBytes, int64(len(s.written)))
	for block := (offset + sharedBlockBytes - 1) / sharedBlockBytes; block < end; block++ {
		s.written[block] = true
	}
	if slices.ContainsFunc(s.wanted, s.isWritten) {
		select {
		case s.arrival <- struct{}{}:
		default:
		}
	}
	return count, err
}

func (s *sharedFill) Wanted() (ranges []store.Range) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for _, offset := range s.wanted {
		if s.canShare(offset) && !s.isWritten(offset) {
			ranges = append(ranges, store.Range{Offset: offset - offset%sharedBlockBytes, Length: sharedBlockBytes})
		}
	}
	return ranges
}

// IsAwaited stays true for a moment after the first parts were shared, while the reader fetches them.
func (s *sharedFill) IsAwaited() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.firstSharedAt.IsZero() {
		return slices.ContainsFunc(s.wanted, s.canShare)
	}
	return time.Since(s.firstSharedAt) < shareInterval
}
