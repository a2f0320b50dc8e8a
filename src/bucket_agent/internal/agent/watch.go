package agent

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"time"

	"trainfs/bucket_agent/internal/limit"
	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

const (
	watchInterval = time.Second
	pingInterval  = 5 * time.Second
	// After a reclaim that found nothing. It reads all origins, so the pause is also at least ten times its duration.
	reclaimPause = 5 * time.Second
	// After a timed refresh, which may have failed, unless its interval is shorter.
	refreshPause = 5 * time.Minute
)

// chore is something that the agent starts by itself, one at a time.
type chore struct {
	isRunning atomic.Bool
	notBefore time.Time // belongs to the goroutine that has set isRunning
}

// start runs `work` in the background, which returns the pause until the next time.
func (c *chore) start(work func() time.Duration) {
	if !c.isRunning.CompareAndSwap(false, true) {
		return
	}
	go func() {
		defer c.isRunning.Store(false)
		if time.Now().After(c.notBefore) {
			pause := work()
			c.notBefore = time.Now().Add(pause)
		}
	}()
}

type chores struct{ ping, reclaim, refresh chore }

// watch also finds the MDTs.
func (a *Agent) watch(ctx context.Context) {
	served := map[uint16]bool{0: true}
	go a.serve(ctx, 0)
	byBucket := map[string]*chores{}
	for ok := true; ok; ok = store.Pause(ctx, watchInterval) {
		status, err := protocol.FetchStatus(a.cluster)
		if err != nil {
			continue // serve logs it
		}
		for _, mdt := range status.Status.MDTs {
			if !served[mdt] {
				served[mdt] = true
				go a.serve(ctx, mdt)
			}
		}
		settings := a.settings.Load()
		a.runner.WatchStores(ctx, settings, status)
		space, err := a.runner.Measure()
		isShort := err == nil && space.BytesAbove(settings.HighWatermark) > 0
		for name, bucket := range settings.Buckets {
			if byBucket[name] == nil {
				byBucket[name] = &chores{}
			}
			a.startChores(ctx, byBucket[name], bucket, status, isShort)
		}
	}
}

func (a *Agent) startChores(ctx context.Context, c *chores, bucket *store.Bucket, status protocol.Reply, isShort bool) {
	if bucket.Problem() != "" {
		// Without further requests, the problem of the last one would be reported for ever.
		c.ping.start(func() time.Duration {
			if store.Pause(ctx, pingInterval) && bucket.Problem() != "" {
				bucket.Ping(ctx, limit.Rank{Urgent: true})
			}
			return 0
		})
		return
	}
	if isShort {
		c.reclaim.start(func() time.Duration {
			start := time.Now()
			if progress, err := a.submit(ctx, protocol.Reclaim, bucket.Name); err == nil && progress.Objects > 0 {
				return 0
			}
			return max(reclaimPause, min(10*time.Since(start), time.Hour))
		})
	}
	for _, link := range status.Links {
		if link.Bucket == bucket.Name && bucket.RefreshEvery > 0 && a.isFirstFor(bucket.Name, status.Status) &&
			time.Since(time.Unix(link.RefreshedSeconds, 0)) >= bucket.RefreshEvery {
			c.refresh.start(func() time.Duration {
				a.submit(ctx, protocol.Refresh, bucket.Name)
				return min(bucket.RefreshEvery, refreshPause)
			})
		}
	}
}

// One agent keeps the timer, because a second request during a refresh would cause a second refresh.
func (a *Agent) isFirstFor(bucket string, status protocol.Status) bool {
	for _, other := range status.Agents {
		for _, offer := range other.Offers {
			if other.Name < a.name && offer.Bucket == bucket && offer.Problem == "" {
				return false
			}
		}
	}
	return true
}

// submit waits for the end of the task. MDT0 merges the requests of several agents.
func (a *Agent) submit(ctx context.Context, kind protocol.TaskKind, bucket string) (protocol.Progress, error) {
	request := protocol.Submit{Kind: kind, Bucket: bucket, WaitMilliseconds: protocol.WaitMillisecondsMax}
	for {
		reply, err := a.cluster.Call(a.cluster.Root(), protocol.Request{Submit: &request})
		if !errors.Is(err, syscall.EINPROGRESS) || ctx.Err() != nil {
			if err != nil {
				logs.Debug("%s of %s: %v", kind, bucket, err)
			}
			return reply.Progress, err
		}
		request.Task = reply.Task
	}
}
