package store

import (
	"cmp"
	"io"
	"math/bits"
	"sync"
)

// One pool for each power of two up to pieceBytes.
var pools [pieceBits + 1]sync.Pool

// buffer holds at most one piece. Its user accounts for the memory.
type buffer struct {
	data   []byte
	pooled *[]byte
}

func poolIndex(size int) int { return bits.Len(uint(max(size, 1) - 1)) }

func newBuffer(size int64) buffer {
	index := poolIndex(int(size))
	pooled, found := pools[index].Get().(*[]byte)
	if !found {
		pooled = new(make([]byte, 1<<index))
	}
	return buffer{(*pooled)[:size], pooled}
}

func (b buffer) free() { pools[poolIndex(len(b.data))].Put(b.pooled) }

func readFull(source io.ReaderAt, data []byte, offset int64) error {
	if count, err := source.ReadAt(data, offset); count < len(data) {
		return cmp.Or(err, io.EOF)
	}
	return nil
}

// countOf rounds up.
func countOf(sizeBytes, unitBytes int64) int64 { return (sizeBytes + unitBytes - 1) / unitBytes }
