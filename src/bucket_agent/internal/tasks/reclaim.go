package tasks

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"trainfs/bucket_agent/internal/limit"
	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/metrics"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

const (
	candidatesMax    = 100_000 // of one scan, which holds at most twice as many
	scansPerRoundMax = 4
	parallelReleases = 32
	// Files that were restored or read more recently stay. The second applies when a restore lacks space.
	spareFor, spareAtLeastFor = 30 * time.Second, 5 * time.Second
	// The OSTs delete objects and report their space in the background. That is over when nothing has changed for this long.
	settleQuiet, settleMax = 5 * time.Second, time.Minute
	// For the check of another bucket's object, on behalf of a restore.
	foreignCheckTimeout = 3 * time.Second
)

type spaceState struct {
	measured   atomic.Pointer[protocol.Space]
	fullAt     atomic.Pointer[time.Time] // when a restore last lacked space
	reclaiming *limit.Limit              // one bucket at a time, so that two do not both free the same excess
	turns      sync.Map                  // a *turn for each bucket
}

// turn orders the restores of a bucket that lack space.
type turn struct {
	*limit.Limit
	failedAt time.Time // belongs to the holder
}

func (s *spaceState) last() protocol.Space {
	if space := s.measured.Load(); space != nil && space.TotalBytes > 0 {
		return *space
	}
	return protocol.Space{TotalBytes: math.MaxInt64 / 2, AvailableBytes: math.MaxInt64 / 2}
}

func (s *spaceState) wasFullLately() bool {
	at := s.fullAt.Load()
	return at != nil && time.Since(*at) < claimFor
}

func (s *spaceState) turnOf(bucket string) *turn {
	found, _ := s.turns.LoadOrStore(bucket, &turn{Limit: limit.New(1, 0)})
	return found.(*turn)
}

// Measure asks for the free space. Restores use the last result.
func (r *Runner) Measure() (protocol.Space, error) {
	space, err := r.cluster.Space()
	if err == nil {
		r.space.measured.Store(&space)
	}
	return r.space.last(), err
}

var errNotCurrent = fail(syscall.EIO, "the file's object is no longer the current version, so this may be the last copy, and it stays")

func (r *Runner) release(ctx context.Context, rank limit.Rank, bucket *store.Bucket, file protocol.File) error {
	if file.Exported || file.Sealed {
		if isCurrent, err := bucket.IsCurrent(ctx, rank, objectOf(file.Origin)); !isCurrent {
			return described(bucket, file.Origin.Key, cmp.Or(err, errNotCurrent))
		}
	}
	if err := bucket.Check(ctx, rank, objectOf(file.Origin)); err != nil {
		return err
	}
	_, err := r.cluster.Call(file.Inode, protocol.Request{CommitRelease: &file.Origin})
	if err == nil {
		metrics.Released.WithLabelValues(bucket.Name).Add(float64(file.SizeBytes))
	}
	return described(bucket, file.Origin.Key, err)
}

// reclaim releases the bucket's coldest files down to the low watermark. Files that share their
// objects free less than their size, so it measures again after each round.
func (r *Runner) reclaim(ctx context.Context, t *Task, bucket *store.Bucket) error {
	release, err := r.space.reclaiming.Acquire(ctx, t.Rank, 1)
	if err != nil {
		return err
	}
	defer release()
	for {
		round := releaseRound{Runner: r, task: t, buckets: []*store.Bucket{bucket}, spare: spareFor}
		err := round.run(ctx)
		t.update(func(p *protocol.Progress) { p.Objects, p.Bytes = p.Objects+round.files, p.Bytes+round.bytes })
		if err != nil || round.files == 0 {
			return err
		}
	}
}

// makeSpace releases files of all buckets for a restore that has met ENOSPC. It does so also below
// the watermarks, because only the file's pool may be full. It does not wait for a task `reclaim`,
// whose bucket may hang. With `hasSpared`, further files can be released in a few seconds.
func (r *Runner) makeSpace(ctx context.Context, t *Task) (hasReleased, hasSpared bool, err error) {
	round := releaseRound{Runner: r, task: t, spare: spareAtLeastFor, atLeastBytes: t.File.SizeBytes}
	for _, bucket := range t.Settings.Buckets {
		if bucket.Problem() == "" || bucket.Name == t.Bucket {
			round.buckets = append(round.buckets, bucket)
		}
	}
	err = round.run(ctx)
	return round.files > 0, round.hasSpared, err
}

type releaseRound struct {
	*Runner
	task         *Task
	buckets      []*store.Bucket
	spare        time.Duration
	atLeastBytes int64 // of files, before their copies
	hasSpared    bool

	mutex        sync.Mutex
	files, bytes int64
	freedBytes   int64 // with copies
	failed       map[string]error
}

func (r *releaseRound) run(ctx context.Context) error {
	before, err := r.Measure()
	excess := before.BytesAbove(r.task.Settings.LowWatermark)
	if err != nil || excess <= 0 && r.atLeastBytes == 0 {
		return err
	}
	if r.atLeastBytes > 0 { // Each round waits for the OSTs' reports, so it must make room for more than one small file.
		excess = max(excess, before.TotalBytes/20)
	}
	r.failed = map[string]error{}
	// If none of the coldest files can be released, as when their objects are gone, warmer ones follow.
	tried := protocol.File{UsedSeconds: math.MinInt64}
	for scans := 0; scans < scansPerRoundMax && r.files == 0 && len(r.failed) < len(r.buckets); scans++ {
		candidates, err := r.coldest(ctx, tried)
		if err != nil {
			return err
		}
		for rest := candidates; len(rest) > 0 && (r.freedBytes < excess || r.bytes < r.atLeastBytes) && ctx.Err() == nil; {
			rest = r.releaseSome(ctx, rest, excess)
		}
		if len(candidates) < candidatesMax {
			break
		}
		tried = candidates[candidatesMax-1]
	}
	if r.files == 0 {
		return cmp.Or(context.Cause(ctx), r.failed[r.task.Bucket])
	}
	logs.Info("space is short: released %s with %s", counted(r.files, "file"), counted(r.bytes, "byte"))
	return r.settle(ctx, before)
}

func byLastUse(a, b protocol.File) int {
	return cmp.Or(cmp.Compare(a.UsedSeconds, b.UsedSeconds), cmp.Compare(a.Inode, b.Inode))
}

// coldest returns the coldest of the files that are warmer than `tried`.
func (r *releaseRound) coldest(ctx context.Context, tried protocol.File) ([]protocol.File, error) {
	var found []protocol.File
	trim := func() {
		slices.SortFunc(found, byLastUse)
		found = found[:min(len(found), candidatesMax)]
	}
	now := time.Now()
	for _, bucket := range r.buckets {
		if r.failed[bucket.Name] != nil {
			continue
		}
		err := r.scan(ctx, bucket.Name, "releasable", func(files []protocol.File) {
			for _, file := range files {
				// A time far in the future was set by a user, and must not pin the file.
				if now.Sub(time.Unix(file.UsedSeconds, 0)).Abs() < r.spare {
					r.hasSpared = true
				} else if byLastUse(file, tried) > 0 {
					found = append(found, file)
				}
			}
			if len(found) >= 2*candidatesMax {
				trim()
			}
		})
		if err != nil {
			return nil, err
		}
	}
	trim()
	return found, nil
}

// releaseSome releases the first candidates at once, no more than needed, and returns the others.
func (r *releaseRound) releaseSome(ctx context.Context, candidates []protocol.File, excess int64) []protocol.File {
	var batch []func()
	plannedBytes, plannedFreed := r.bytes, r.freedBytes
	for len(candidates) > 0 && len(batch) < parallelReleases && (plannedFreed < excess || plannedBytes < r.atLeastBytes) {
		file := candidates[0]
		candidates = candidates[1:]
		if r.failed[file.Origin.Bucket] != nil {
			continue
		}
		stat, err := r.cluster.Stat(file.Inode)
		if err != nil {
			continue
		}
		freed := file.SizeBytes * int64(max(stat.Copies, 1))
		plannedBytes, plannedFreed = plannedBytes+file.SizeBytes, plannedFreed+freed
		batch = append(batch, func() { r.releaseOne(ctx, file, freed) })
	}
	var group sync.WaitGroup
	for _, release := range batch {
		group.Go(release)
	}
	group.Wait()
	return candidates
}

func (r *releaseRound) releaseOne(ctx context.Context, file protocol.File, freed int64) {
	name := file.Origin.Bucket
	if name != r.task.Bucket {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, foreignCheckTimeout)
		defer cancel()
	}
	err := r.release(ctx, r.task.Rank, r.task.Settings.Buckets[name], file)
	r.mutex.Lock()
	defer r.mutex.Unlock()
	switch {
	case err == nil:
		r.files, r.bytes, r.freedBytes = r.files+1, r.bytes+file.SizeBytes, r.freedBytes+freed
	case store.Is(err, store.Unavailable) || store.Is(err, store.Misconfigured) || ctx.Err() != nil:
		r.failed[name] = err
	default:
		logs.Debug("not released: %v", err)
	}
}

// settle waits until the free space shows the releases, or the next round would release as much again.
func (r *releaseRound) settle(ctx context.Context, before protocol.Space) error {
	start := time.Now()
	gained, previous, lastGain := int64(0), before, start
	for time.Since(lastGain) < settleQuiet && time.Since(start) < settleMax && gained < r.freedBytes/10*9 {
		if !store.Pause(ctx, 200*time.Millisecond) {
			return context.Cause(ctx)
		}
		space, err := r.Measure()
		if err != nil {
			return err
		}
		if gain := space.AvailableBytes - previous.AvailableBytes; gain > 0 {
			gained, lastGain = gained+gain, time.Now()
		}
		previous = space
	}
	return nil
}
