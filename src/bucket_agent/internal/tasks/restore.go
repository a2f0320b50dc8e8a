package tasks

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

// A restore that lacks space fails after this many rounds of makeSpace, or after that many that find no file to release.
const (
	spaceRoundsMax      = 20
	idleSpaceRoundsMax  = 3
	pauseAfterIdleRound = 2 * time.Second
	// Files that are still spared this long after the last release are in constant use.
	waitForSparedMax = 2 * spareAtLeastFor
	// For this long after an ENOSPC, restores claim their space before they download.
	claimFor = 5 * time.Minute
)

// restore succeeds also if the file no longer needs it. A client that still lacks the data asks again.
func (r *Runner) restore(ctx context.Context, t *Task, bucket *store.Bucket) error {
	isPrefetch := t.Urgency == protocol.Prefetch
	if isPrefetch && r.space.last().BytesAbove(t.Settings.HighWatermark)+t.File.SizeBytes > 0 {
		return nil
	}
	err := error(syscall.ENOSPC)
	if t.File.SizeBytes <= r.space.last().AvailableBytes {
		err = r.fill(ctx, t, bucket)
	}
	if errors.Is(err, syscall.ENOSPC) {
		if isPrefetch {
			return nil
		}
		err = r.fillWithLittleSpace(ctx, t, bucket)
	}
	return described(bucket, t.File.Origin.Key, err)
}

// These restores take turns, or each might fill a share of the free space, and none end.
func (r *Runner) fillWithLittleSpace(ctx context.Context, t *Task, bucket *store.Bucket) error {
	turn := r.space.turnOf(bucket.Name)
	release, err := turn.Acquire(ctx, t.Rank, 1)
	if err != nil {
		return err
	}
	defer release()
	// The other files of a load that has just failed need not wait for the same result.
	isHopeless := t.Urgency != protocol.Reader && time.Since(turn.failedAt) < idleSpaceRoundsMax*pauseAfterIdleRound
	releasedAt := time.Now()
	for round, idleRounds := 0, 0; round < spaceRoundsMax && idleRounds < idleSpaceRoundsMax; round++ {
		space, err := r.Measure()
		if err != nil {
			return err
		}
		if t.File.SizeBytes <= space.AvailableBytes {
			if err := r.fill(ctx, t, bucket); !errors.Is(err, syscall.ENOSPC) {
				return err
			}
		}
		if isHopeless || t.File.SizeBytes > space.TotalBytes {
			return noSpace(t)
		}
		r.space.fullAt.Store(new(time.Now()))
		hasReleased, hasSpared, err := r.makeSpace(ctx, t)
		if err != nil {
			return err
		}
		if hasReleased {
			releasedAt = time.Now()
			continue
		}
		if !hasSpared || time.Since(releasedAt) >= waitForSparedMax {
			idleRounds++
		}
		if !store.Pause(ctx, pauseAfterIdleRound) {
			return context.Cause(ctx)
		}
	}
	turn.failedAt = time.Now()
	return noSpace(t)
}

func noSpace(t *Task) error {
	return fail(syscall.ENOSPC, "there is no space for %d bytes, and too few files can be released", t.File.SizeBytes)
}

type unnamedFile struct {
	protocol.OpenFile
	inode uint64
}

func (r *Runner) beginFill(file protocol.File) (unnamedFile, error) {
	reply, err := r.cluster.Call(file.Inode, protocol.Request{BeginFill: &file.Origin})
	if err != nil {
		return unnamedFile{}, err
	}
	opened, err := r.cluster.Open(reply.Fill, true)
	if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ESTALE) { // A failover has come between the two.
		err = syscall.EAGAIN
	}
	return unnamedFile{opened, reply.Fill}, err
}

var filler = sync.OnceValue(func() []byte { return bytes.Repeat([]byte{0xff}, 2<<20) })

// claim writes the whole file, because fallocate reserves nothing, and a full OST still accepts overwrites.
func (f unnamedFile) claim(ctx context.Context, sizeBytes int64) error {
	for offset := int64(0); offset < sizeBytes; {
		count, err := f.WriteAt(filler()[:min(int64(len(filler())), sizeBytes-offset)], offset)
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		offset += int64(count)
	}
	return f.Sync()
}

// fill creates the unnamed file while the first requests are in flight. While the bucket has a
// problem it waits for data first, so that retries cost the MDS nothing.
func (r *Runner) fill(ctx context.Context, t *Task, bucket *store.Bucket) error {
	t.update(func(p *protocol.Progress) { p.Bytes = 0 })
	var once sync.Once
	var target unnamedFile
	var targetErr error
	open := func() { once.Do(func() { target, targetErr = r.beginFill(t.File) }) }
	if bucket.Problem() == "" {
		go open()
	}
	defer func() {
		once.Do(func() {}) // waits for open, or prevents it
		if target.OpenFile != nil {
			target.Close()
		}
	}()
	write := func(data []byte, offset int64) error {
		if open(); targetErr != nil {
			return targetErr
		}
		count, err := target.WriteAt(data, offset)
		t.addBytes(int64(count))
		return err
	}
	var err error
	// The OSTs report their space late, so only a write shows whether a download would be in vain.
	if r.space.wasFullLately() && bucket.Problem() == "" {
		open()
		if err = targetErr; err == nil {
			err = target.claim(ctx, t.File.SizeBytes)
		}
	}
	if err == nil {
		err = bucket.Download(ctx, t.Rank, objectOf(t.File.Origin), write)
	}
	if err == nil {
		open()
		err = targetErr
	}
	if err == nil {
		err = target.Sync()
	}
	if err == nil {
		_, err = r.cluster.Call(t.File.Inode, protocol.Request{CommitFill: &protocol.CommitFill{Fill: target.inode, Origin: t.File.Origin}})
	}
	switch {
	case errors.Is(err, syscall.ENOSPC):
		r.space.fullAt.Store(new(time.Now()))
	case errors.Is(err, syscall.ESTALE):
		logs.Debug("%s: the restore is no longer needed", bucket.Describe(t.File.Origin.Key))
		return nil
	case errors.Is(err, syscall.EIO): // The agent may have lost its session, which must not fail a reader.
		logs.Warning("%s: cannot write the restored data: %v; retrying", bucket.Describe(t.File.Origin.Key), err)
		return fail(syscall.EAGAIN, "cannot write the restored data: %v", err)
	}
	return err
}
