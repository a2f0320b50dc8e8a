package tasks

import (
	"context"
	"errors"
	"syscall"
	"time"

	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

// A restore that lacks space fails after this many rounds of makeSpace, or after that many that find no file to release.
const (
	spaceRoundsMax      = 30
	idleSpaceRoundsMax  = 3
	pauseAfterIdleRound = 2 * time.Second
	// Files that are still spared this long after the last release are in constant use. Clients report a read up to 10 s late.
	waitForSparedMax = 2*spareAtLeastFor + 10*time.Second
	// For this long after an ENOSPC, restores claim their space before they download.
	claimFor  = 5 * time.Minute
	copiesMax = 3
)

func missingBytes(fit protocol.Fit) int64 { return fit.NeededBytes - fit.AvailableBytes }

// fitOf assumes one copy on any OST if the MDS does not know better. It returns ESTALE if the file needs no restore.
func (r *Runner) fitOf(file protocol.File) (protocol.Fit, error) {
	reply, err := r.cluster.Call(file.Inode, protocol.Request{State: true})
	if errors.Is(err, syscall.ESTALE) || err == nil && !reply.File.Released {
		return protocol.Fit{}, syscall.ESTALE
	}
	if reply.Fit.NeededBytes > 0 {
		return reply.Fit, nil
	}
	space, err := r.Measure()
	return protocol.Fit{Space: space, NeededBytes: file.SizeBytes}, err
}

// restore succeeds also if the file no longer needs it. A client that still lacks the data asks again.
func (r *Runner) restore(ctx context.Context, t *Task, bucket *store.Bucket) error {
	isPrefetch := t.Urgency == protocol.Prefetch
	fit := protocol.Fit{Space: r.space.last(), NeededBytes: t.File.SizeBytes * copiesMax}
	if missingBytes(fit) > 0 {
		fit, _ = r.fitOf(t.File) // fill meets the same error.
	}
	if isPrefetch {
		inFlightBytes := r.space.prefetchingBytes.Add(fit.NeededBytes)
		defer r.space.prefetchingBytes.Add(-fit.NeededBytes)
		if r.space.last().BytesAbove(t.Settings.HighWatermark)+inFlightBytes > 0 {
			return nil
		}
	}
	err := error(syscall.ENOSPC)
	if missingBytes(fit) <= 0 {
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
	// The other files of a load that has just failed need not wait for the same result. A much smaller one may fit.
	isHopeless := t.Urgency != protocol.Reader && t.File.SizeBytes > turn.failedBytes/2 &&
		time.Since(turn.failedAt) < idleSpaceRoundsMax*pauseAfterIdleRound
	releasedAt := time.Now()
	for round, idleRounds := 0, 0; round < spaceRoundsMax && idleRounds < idleSpaceRoundsMax; round++ {
		fit, err := r.fitOf(t.File)
		if errors.Is(err, syscall.ESTALE) {
			return nil
		}
		if err != nil {
			return err
		}
		if missingBytes(fit) <= 0 {
			if err := r.fill(ctx, t, bucket); !errors.Is(err, syscall.ENOSPC) {
				return err
			}
		}
		if isHopeless || fit.NeededBytes > fit.TotalBytes {
			return noSpace(t)
		}
		r.space.fullAt.Store(new(time.Now()))
		awaitsSpared := time.Since(releasedAt) < waitForSparedMax
		hasReleased, hasSpared, err := r.makeSpace(ctx, t, fit, awaitsSpared)
		if err != nil {
			return err
		}
		if hasReleased {
			releasedAt = time.Now()
			continue
		}
		if !hasSpared || !awaitsSpared {
			idleRounds++
		}
		if !store.Pause(ctx, pauseAfterIdleRound) {
			return context.Cause(ctx)
		}
	}
	turn.failedAt, turn.failedBytes = time.Now(), t.File.SizeBytes
	return noSpace(t)
}

func noSpace(t *Task) error {
	return fail(syscall.ENOSPC, "there is no space for %d bytes, and too few files can be released", t.File.SizeBytes)
}
