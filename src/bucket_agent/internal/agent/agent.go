// Package agent takes tasks from all MDTs, runs them, and reports on them. It also submits the
// tasks that timers and a lack of space call for.
package agent

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"trainfs/bucket_agent/internal/config"
	"trainfs/bucket_agent/internal/metrics"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
	"trainfs/bucket_agent/internal/tasks"
)

type Agent struct {
	name     string
	settings atomic.Pointer[tasks.Settings]
	buckets  map[config.Bucket]*store.Bucket // of the last Configure

	cluster  protocol.Cluster
	runner   *tasks.Runner
	sequence atomic.Uint64
	tasks    sync.WaitGroup

	mutex      sync.Mutex
	running    map[string]int // by bucket
	isStopping bool
}

func New(name string) *Agent { return &Agent{name: name, running: map[string]int{}} }

// Configure changes nothing if it fails. Running tasks keep their old settings. One goroutine calls it.
func (a *Agent) Configure(c config.Config) error {
	settings := &tasks.Settings{Buckets: map[string]*store.Bucket{}, HighWatermark: c.HighWatermark, LowWatermark: c.LowWatermark}
	buckets := map[config.Bucket]*store.Bucket{}
	for _, wanted := range c.Buckets {
		bucket := a.buckets[wanted]
		if bucket == nil {
			var err error
			if bucket, err = store.Open(wanted); err != nil {
				return fmt.Errorf("[bucket.%s]: %w", wanted.Name, err)
			}
		}
		settings.Buckets[wanted.Name], buckets[wanted] = bucket, bucket
	}
	for old, bucket := range a.buckets {
		if buckets[old] == nil {
			bucket.Retire()
		}
		if settings.Buckets[old.Name] == nil {
			metrics.Problem.DeleteLabelValues(old.Name)
		}
	}
	a.buckets = buckets
	a.settings.Store(settings)
	return nil
}

// Start returns at once. The agent works until the context ends.
func (a *Agent) Start(ctx context.Context, cluster protocol.Cluster) {
	a.cluster, a.runner = cluster, tasks.NewRunner(cluster)
	a.runner.SetAgentName(a.name)
	go a.watch(ctx)
}

// AwaitTasks lets no more tasks start, and returns when all have ended.
func (a *Agent) AwaitTasks() {
	a.mutex.Lock()
	a.isStopping = true
	a.mutex.Unlock()
	a.tasks.Wait()
}

// A task also waits for the file system, so it takes two for each request to keep that many in flight.
// All MDTs get the same offer. Tasks beyond it wait for the bucket's limits like the others.
// Exports of new files have no bucket yet. They count for all, but leave the urgent room alone.
func (a *Agent) offers() []protocol.Offer {
	buckets := a.settings.Load().Buckets
	a.mutex.Lock()
	defer a.mutex.Unlock()
	var offers []protocol.Offer
	for _, name := range slices.Sorted(maps.Keys(buckets)) {
		bucket := buckets[name]
		free := 2*int(bucket.Requests) - a.running[name]
		room := max(free-a.running[""], 0)
		urgent := max(free+2*int(store.Reserve(bucket.Requests))-room, 0)
		mismatch, standsBy := a.runner.StoreProblem(bucket)
		if standsBy {
			room, urgent = 0, 0
		}
		offers = append(offers, protocol.Offer{Bucket: name, Room: room, UrgentRoom: urgent, Problem: tasks.Shortened(cmp.Or(mismatch, bucket.Problem()))})
	}
	return offers
}

func (a *Agent) admit(bucket string) bool {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	if !a.isStopping {
		a.tasks.Add(1)
		a.running[bucket]++
		metrics.Running.WithLabelValues(bucket).Inc()
	}
	return !a.isStopping
}

func (a *Agent) dismiss(bucket string) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	a.running[bucket]--
	metrics.Running.WithLabelValues(bucket).Dec()
	a.tasks.Done()
}
