package tasks

import (
	"cmp"
	"context"
	"errors"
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
	// For this long, released objects count as waiting for the next recovery checkpoint.
	deferredFor = time.Hour
)

type spaceState struct {
	measured         atomic.Pointer[protocol.Space]
	fullAt           atomic.Pointer[time.Time] // when a restore last lacked space
	reclaiming       *limit.Limit              // one bucket at a time, so that two do not both free the same excess
	turns            sync.Map                  // a *turn for each bucket
	refused          refusals
	prefetchingBytes atomic.Int64 // in flight, with copies

	// What releases will free at the next recovery checkpoint. These belong to the holder of `reclaiming`.
	deferredBytes int64
	deferredAt    time.Time
}

// turn orders the restores of a bucket that lack space.
type turn struct {
	*limit.Limit
	// The last restore that has failed. These belong to the holder.
	failedAt    time.Time
	failedBytes int64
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
	return r.checkAndRelease(ctx, rank, bucket, file, false)
}

func (r *Runner) checkAndRelease(ctx context.Context, rank limit.Rank, bucket *store.Bucket, file protocol.File, sparesOpen bool) error {
	if err := r.checkLinkedStore(ctx, rank, bucket); err != nil {
		return err
	}
	mustBeCurrent := file.IsKept() || file.Sealed
	if err := bucket.Check(ctx, rank, objectOf(file.Origin)); err != nil {
		return err
	}
	if mustBeCurrent { // This is the last request, so that the result is fresh at the commit.
		if isCurrent, err := bucket.IsCurrent(ctx, rank, objectOf(file.Origin)); !isCurrent {
			return described(bucket, file.Origin.Key, cmp.Or(err, errNotCurrent))
		}
	}
	_, err := r.cluster.Call(file.Inode, protocol.Request{CommitRelease: &file.Origin, IsCurrent: mustBeCurrent, SparesOpen: sparesOpen})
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
		if time.Since(r.space.deferredAt) > deferredFor {
			r.space.deferredBytes = 0
		}
		round := releaseRound{Runner: r, task: t, buckets: []*store.Bucket{bucket}, spare: spareFor, awaitsSpared: true}
		err := round.run(ctx)
		if round.deferredBytes > 0 {
			r.space.deferredBytes, r.space.deferredAt = r.space.deferredBytes+round.deferredBytes, time.Now()
		}
		t.update(func(p *protocol.Progress) { p.Objects, p.Bytes = p.Objects+round.files, p.Bytes+round.bytes })
		if err != nil || round.files == 0 {
			return err
		}
	}
}

// makeSpace releases files of all buckets for a restore that has met ENOSPC. It does so also below
// the watermarks, because only the file's pool may be full. It does not wait for a task `reclaim`,
// whose bucket may hang. With `hasSpared`, enough files can be released in a few seconds.
func (r *Runner) makeSpace(ctx context.Context, t *Task, fit protocol.Fit, awaitsSpared bool) (hasReleased, hasSpared bool, err error) {
	round := releaseRound{Runner: r, task: t, spare: spareAtLeastFor, fit: &fit, awaitsSpared: awaitsSpared}
	for _, bucket := range t.Settings.Buckets {
		if bucket.Problem() == "" || bucket.Name == t.Bucket {
			round.buckets = append(round.buckets, bucket)
		}
	}
	err = round.run(ctx)
	return round.files > 0, round.sparedBytes > 0 && round.coldBytes+round.sparedBytes >= missingBytes(fit), err
}

type releaseRound struct {
	*Runner
	task         *Task
	buckets      []*store.Bucket
	fit          *protocol.Fit // of the restore that lacks space, if there is one
	spare        time.Duration
	awaitsSpared bool // rather than release open files

	// What the files of the last scan would free.
	coldBytes, sparedBytes int64

	mutex         sync.Mutex
	files, bytes  int64
	freedBytes    int64 // with copies
	deferredBytes int64 // of those
	open          []protocol.File
	failed        map[string]error
}

// goals returns how much to free, and how much of that justifies the release of open files.
func (r *releaseRound) goals(space protocol.Space) (wantedBytes, urgentBytes int64) {
	settings := r.task.Settings
	if r.fit == nil {
		return space.BytesAbove(settings.LowWatermark), space.BytesAbove(settings.HighWatermark)
	}
	if urgentBytes = missingBytes(*r.fit); urgentBytes <= 0 { // A write has failed nevertheless.
		urgentBytes = r.fit.NeededBytes
	}
	// Each round waits for the OSTs' reports, so it must make room for more than one small file.
	return max(r.fit.BytesAbove(settings.LowWatermark), r.fit.TotalBytes/20, r.fit.NeededBytes), urgentBytes
}

func (r *releaseRound) run(ctx context.Context) error {
	before, err := r.Measure()
	wantedBytes, urgentBytes := r.goals(before)
	if err != nil || wantedBytes <= 0 {
		return err
	}
	r.failed = map[string]error{}
	// If none of the coldest files can be released, as when their objects are gone, warmer ones follow.
	tried := protocol.File{UsedSeconds: math.MinInt64}
	for scans := 0; scans < scansPerRoundMax && r.files == 0 && len(r.failed) < len(r.buckets); scans++ {
		candidates, err := r.coldest(ctx, tried)
		if err != nil {
			return err
		}
		if r.fit != nil && r.coldBytes < missingBytes(*r.fit) {
			break
		}
		firstOpen := slices.IndexFunc(candidates, func(file protocol.File) bool { return file.Open })
		if firstOpen < 0 {
			firstOpen = len(candidates)
		}
		r.releaseUntil(ctx, candidates[:firstOpen], wantedBytes)
		hasTriedAllClosed := firstOpen < candidatesMax
		if hasTriedAllClosed && (!r.awaitsSpared || r.freedBytes+r.sparedBytes < urgentBytes) {
			r.releaseOpen(ctx, slices.Concat(r.open, candidates[firstOpen:]), urgentBytes)
		}
		if hasTriedAllClosed {
			break
		}
		tried = candidates[candidatesMax-1]
		r.open = nil // The next scan shows them as open.
	}
	if r.files == 0 {
		return cmp.Or(context.Cause(ctx), r.failed[r.task.Bucket])
	}
	logs.Info("space is short: released %s with %s", counted(r.files, "file"), counted(r.bytes, "byte"))
	return r.settle(ctx, before)
}

// An open file may be read from a page cache all the time, so it is warmer than any other.
func byLastUse(a, b protocol.File) int {
	switch {
	case a.Open && !b.Open:
		return 1
	case b.Open && !a.Open:
		return -1
	}
	return cmp.Or(cmp.Compare(a.UsedSeconds, b.UsedSeconds), cmp.Compare(a.Inode, b.Inode))
}

// helps says whether the file's release frees space that the round needs.
func (r *releaseRound) helps(file protocol.File) bool {
	if r.fit == nil {
		return !file.Elsewhere
	}
	// If the OSTs have enough space, the MDT may be full.
	return !file.FreesLater && (!file.Elsewhere || r.fit.Pool == "" && missingBytes(*r.fit) <= 0)
}

// coldest returns the coldest of the files that are warmer than `tried`.
func (r *releaseRound) coldest(ctx context.Context, tried protocol.File) ([]protocol.File, error) {
	var found []protocol.File
	trim := func() {
		slices.SortFunc(found, byLastUse)
		found = found[:min(len(found), candidatesMax)]
	}
	now, pool := time.Now(), ""
	if r.fit != nil {
		pool = r.fit.Pool
	}
	r.coldBytes, r.sparedBytes = 0, 0
	visit := func(files []protocol.File) {
		for _, file := range files {
			if !r.helps(file) || r.space.refused.has(file, now) {
				continue
			}
			storedBytes := storedBytesAtMost(file)
			// A time far in the future was set by a user, and must not pin the file.
			if now.Sub(time.Unix(file.UsedSeconds, 0)).Abs() < r.spare {
				r.sparedBytes += storedBytes
			} else if byLastUse(file, tried) > 0 {
				r.coldBytes += storedBytes
				found = append(found, file)
			}
		}
		if len(found) >= 2*candidatesMax {
			trim()
		}
	}
	for _, bucket := range r.buckets {
		if r.failed[bucket.Name] != nil {
			continue
		}
		if err := r.scanPool(ctx, bucket.Name, "releasable", pool, visit); err != nil {
			return nil, err
		}
	}
	trim()
	return found, nil
}

func storedBytesAtMost(file protocol.File) int64 {
	return cmp.Or(file.StoredBytes, file.SizeBytes*copiesMax)
}

// releaseOpen does nothing unless the files can reach the goal, because their readers may download them again.
func (r *releaseRound) releaseOpen(ctx context.Context, files []protocol.File, goalBytes int64) {
	files = slices.DeleteFunc(files, func(file protocol.File) bool { return file.FreesLater })
	reachableBytes := r.freedBytes
	for _, file := range files {
		reachableBytes += storedBytesAtMost(file)
	}
	if reachableBytes >= goalBytes || len(files) >= candidatesMax {
		slices.SortFunc(files, byLastUse)
		r.releaseUntil(ctx, files, goalBytes)
	}
}

func (r *releaseRound) releaseUntil(ctx context.Context, candidates []protocol.File, goalBytes int64) {
	for len(candidates) > 0 && r.freedBytes < goalBytes && ctx.Err() == nil {
		candidates = r.releaseSome(ctx, candidates, goalBytes)
	}
}

func (r *releaseRound) bytesFreedBy(file protocol.File) (int64, error) {
	if file.StoredBytes > 0 {
		return file.StoredBytes, nil
	}
	stat, err := r.cluster.Stat(file.Inode) // An older MDS does not report that size.
	return file.SizeBytes * int64(max(stat.Copies, 1)), err
}

// releaseSome releases the first candidates at once, no more than needed, and returns the others.
func (r *releaseRound) releaseSome(ctx context.Context, candidates []protocol.File, goalBytes int64) []protocol.File {
	var batch []func()
	for plannedBytes := r.freedBytes; len(candidates) > 0 && len(batch) < parallelReleases && plannedBytes < goalBytes; {
		file := candidates[0]
		candidates = candidates[1:]
		if r.failed[file.Origin.Bucket] != nil || file.FreesLater && plannedBytes+r.space.deferredBytes >= goalBytes {
			continue
		}
		freed, err := r.bytesFreedBy(file)
		if err != nil {
			continue
		}
		plannedBytes += freed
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
	err := r.checkAndRelease(ctx, r.task.Rank, r.task.Settings.Buckets[name], file, !file.Open)
	r.mutex.Lock()
	defer r.mutex.Unlock()
	switch {
	case err == nil:
		r.files, r.bytes, r.freedBytes = r.files+1, r.bytes+file.SizeBytes, r.freedBytes+freed
		if file.FreesLater {
			r.deferredBytes += freed
		}
	case store.Is(err, store.Unavailable) || store.Is(err, store.Misconfigured) || ctx.Err() != nil:
		r.failed[name] = err
	case errors.Is(err, syscall.ETXTBSY):
		file.Open = true
		r.open = append(r.open, file)
	default:
		if _, isRemote := errors.AsType[*store.Error](err); isRemote || errors.Is(err, errNotCurrent) {
			r.space.refused.add(file, time.Now())
		}
		logs.Debug("not released: %v", err)
	}
}

// settle waits until the free space shows the releases, or the next round would release as much again.
func (r *releaseRound) settle(ctx context.Context, before protocol.Space) error {
	start := time.Now()
	gained, previous, lastGain := int64(0), before, start
	for time.Since(lastGain) < settleQuiet && time.Since(start) < settleMax && gained < (r.freedBytes-r.deferredBytes)/10*9 {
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
