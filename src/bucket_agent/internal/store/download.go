package store

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"trainfs/bucket_agent/internal/limit"
	"trainfs/bucket_agent/internal/metrics"
)

const (
	rangeBytes = 8 << 20 // No request crosses a multiple of this.
	pieceBits  = 20
	pieceBytes = 1 << pieceBits
	// A download that has data waits about 20 seconds for an unreachable bucket before it discards that data.
	attemptsWithData = 9
)

type Range struct{ Offset, Length int64 }

func (r Range) end() int64 { return r.Offset + r.Length }

// Sink receives a download. Its methods are called concurrently.
type Sink interface {
	// WriteAt gets each byte once, in aligned pieces of 1 MiB, in any order, and before the object is verified.
	io.WriterAt
	// ReadAt returns bytes that were written.
	io.ReaderAt
	// Wanted returns the unwritten ranges that blocked readers wait for, oldest first. It must be cheap.
	Wanted() []Range
	// IsAwaited says that a blocked reader has not yet been notified of its first bytes.
	IsAwaited() bool
}

type download struct {
	bucket *Bucket
	rank   limit.Rank
	object Object
	sink   Sink
	hasher *hasher

	acceptsCopy bool // If the version is gone, the current one may stand in, with the same ETag and size.

	onFirstResponse      func(response) error
	hasResponse, hasData atomic.Bool
}

// response has the headers of a valid response, and what its request needed to get it.
type response struct {
	header      http.Header
	version     string
	acceptsGzip bool
}

func (b *Bucket) newDownload(rank limit.Rank, object Object, sink Sink) *download {
	return &download{bucket: b, rank: rank, object: object, sink: sink, hasher: newHasher(b, sink, object.SizeBytes)}
}

// Download reads that version or an equal copy, with one request if it is small. It fails with ErrCorrupt if the data
// does not match the store's checksum. After it has returned, it no longer uses the sink.
func (b *Bucket) Download(ctx context.Context, rank limit.Rank, object Object, sink Sink) error {
	if object.SizeBytes == 0 {
		return nil
	}
	d := b.newDownload(rank, object, sink)
	d.acceptsCopy = true
	defer d.hasher.stop()
	v := &verification{download: d}
	if err := d.run(ctx, v.prepare); err != nil {
		return err
	}
	return v.finish(ctx)
}

// run calls `prepare` with the first response. The ranges of a large object do not wait for that call.
func (d *download) run(ctx context.Context, prepare func(context.Context, response) error) error {
	if d.object.SizeBytes <= rangeBytes {
		d.onFirstResponse = func(first response) error { return prepare(ctx, first) }
		return d.copyRange(ctx, d.rank, Range{0, d.object.SizeBytes})
	}
	d.bucket.largeDownloads.Add(1)
	defer d.bucket.largeDownloads.Add(-1)
	group, ctx := errgroup.WithContext(ctx)
	d.onFirstResponse = func(first response) error {
		group.Go(func() error { return prepare(ctx, first) })
		return nil
	}
	group.Go(func() error { return newScheduler(d, group).run(ctx) })
	return group.Wait()
}

func (d *download) copyRange(ctx context.Context, rank limit.Rank, wanted Range) error {
	release, err := d.bucket.memory.Acquire(ctx, rank, min(pieceBytes, wanted.Length))
	if err != nil {
		return err
	}
	defer release()
	s := d.newStream(rank, wanted)
	defer s.close(nil)
	for s.offset < s.end {
		offset, piece := s.offset, newBuffer(min(pieceBytes, s.end-s.offset))
		if err = s.fill(ctx, piece.data); err == nil {
			metrics.Downloaded.WithLabelValues(d.bucket.Name).Add(float64(len(piece.data)))
			_, err = d.sink.WriteAt(piece.data, offset)
		}
		if err != nil {
			piece.free()
			return err
		}
		if err := d.hasher.add(ctx, piece, offset); err != nil {
			return err
		}
	}
	return nil
}

// Equals compares the object with the first object.SizeBytes bytes of the data.
func (b *Bucket) Equals(ctx context.Context, rank limit.Rank, object Object, data io.ReaderAt) (bool, error) {
	d := b.newDownload(rank, object, comparison{data})
	d.hasher.stop() // Equal bytes need no checksum.
	err := d.run(ctx, func(context.Context, response) error { return nil })
	if err == errDiffers {
		return false, nil
	}
	return err == nil, err
}

var errDiffers = errors.New("the data differs")

type comparison struct{ io.ReaderAt }

func (comparison) Wanted() []Range { return nil }
func (comparison) IsAwaited() bool { return false }

func (c comparison) WriteAt(theirs []byte, offset int64) (int, error) {
	ours := newBuffer(int64(len(theirs)))
	defer ours.free()
	if err := readFull(c, ours.data, offset); err != nil {
		return 0, err
	}
	if !bytes.Equal(ours.data, theirs) {
		return 0, errDiffers
	}
	return len(theirs), nil
}
