package store

import (
	"cmp"
	"context"
	"hash"
	"io"
	"sort"
	"sync"
)

// segment is a range whose bytes must be hashed in order. Different segments are hashed in parallel.
type segment struct {
	Range
	next   int64 // the offset of the first byte that is not hashed
	isBusy bool  // A goroutine owns `state`.
	state  hash.Hash
	value  []byte // at the end
}

type heldPiece struct {
	buffer
	unhashedBytes int64
}

// hasher hashes the pieces of one download in the goroutines that bring them. A piece that is early waits in
// memory while the bucket's limit allows that, and is otherwise read back later. Thread-safe.
type hasher struct {
	bucket  *Bucket
	written io.ReaderAt

	mutex      sync.Mutex
	isStopped  bool
	algorithm  *algorithm
	segments   []segment // none before start
	busy       int       // segments
	hasArrived []bool    // by piece
	held       map[int64]*heldPiece
}

func newHasher(bucket *Bucket, written io.ReaderAt, sizeBytes int64) *hasher {
	return &hasher{bucket: bucket, written: written, hasArrived: make([]bool, countOf(sizeBytes, pieceBytes)), held: map[int64]*heldPiece{}}
}

// start catches up with the pieces that have arrived. After the last piece, it can be called again with other sizes.
func (h *hasher) start(ctx context.Context, algorithm *algorithm, segmentSizes []int64) error {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.algorithm, h.segments = algorithm, make([]segment, len(segmentSizes))
	var offset int64
	for i, size := range segmentSizes {
		h.segments[i] = segment{Range: Range{offset, size}, next: offset}
		if size == 0 { // The last part of an upload can be empty.
			h.segments[i].value = algorithm.newHash().Sum(nil)
		}
		offset += size
	}
	return h.advanceAll(ctx, h.segments, offset)
}

// stop frees the memory, and ignores further pieces. No segment may be busy.
func (h *hasher) stop() {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.isStopped = true
	for index := range h.held {
		h.drop(index)
	}
}

// add takes over the buffer of a piece that has been written.
func (h *hasher) add(ctx context.Context, piece buffer, offset int64) error {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	index, size := offset/pieceBytes, int64(len(piece.data))
	segments := h.segments[sort.Search(len(h.segments), func(i int) bool { return h.segments[i].end() > offset }):]
	h.hasArrived[index], h.held[index] = true, &heldPiece{piece, size}
	fits := h.bucket.heldBytes.Add(size) <= h.bucket.MemoryBytes
	var distance int64
	if len(segments) > 0 {
		distance = offset - segments[0].next
	}
	// A piece that is far ahead would take the memory from many that wait only briefly.
	if isNext := len(segments) > 0 && distance == 0; h.isStopped || !fits && !isNext || distance > h.bucket.MemoryBytes {
		h.drop(index)
	}
	return h.advanceAll(ctx, segments, offset+size)
}

// backlog returns the bytes that wait for the CPU, and whether parallel ranges have to wait for each other.
func (h *hasher) backlog() (waitingBytes int64, needsOrder bool) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	if h.busy > 0 {
		waitingBytes = int64(len(h.held)) * pieceBytes
	}
	return waitingBytes, !h.isStopped && (len(h.segments) == 0 || h.segments[0].Length > 2*rangeBytes)
}

// The methods below need the mutex.

func (h *hasher) drop(index int64) {
	h.bucket.heldBytes.Add(-int64(len(h.held[index].data)))
	h.held[index].free()
	delete(h.held, index)
}

func (h *hasher) advanceAll(ctx context.Context, segments []segment, end int64) error {
	for i := 0; i < len(segments) && segments[i].Offset < end; i++ {
		for s := &segments[i]; !s.isBusy && s.next < s.end() && h.hasArrived[s.next/pieceBytes]; {
			if err := cmp.Or(h.advance(s), context.Cause(ctx)); err != nil {
				return err
			}
		}
	}
	return nil
}

// advance hashes the segment's share of one piece, and unlocks the mutex meanwhile.
func (h *hasher) advance(s *segment) (err error) {
	index, skipped := s.next/pieceBytes, s.next%pieceBytes
	size, piece := min(pieceBytes-skipped, s.end()-s.next), h.held[index]
	if s.state == nil {
		s.state = h.algorithm.newHash()
	}
	s.isBusy, h.busy = true, h.busy+1
	h.mutex.Unlock()
	if piece != nil {
		s.state.Write(piece.data[skipped:][:size])
	} else {
		again := newBuffer(size)
		err = readFull(h.written, again.data, s.next)
		s.state.Write(again.data)
		again.free()
	}
	h.mutex.Lock()
	s.isBusy, h.busy = false, h.busy-1
	if s.next += size; s.next == s.end() {
		s.value, s.state = s.state.Sum(nil), nil
	}
	if piece != nil {
		if piece.unhashedBytes -= size; piece.unhashedBytes == 0 {
			h.drop(index)
		}
	}
	return err
}
