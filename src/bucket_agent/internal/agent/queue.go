package agent

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"trainfs/bucket_agent/internal/limit"
	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/metrics"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
	"trainfs/bucket_agent/internal/tasks"
)

const (
	// The MDS learns of new problems and buckets with the next request. It ends the wait itself when a report frees room.
	takeWait       = time.Second
	reportInterval = 500 * time.Millisecond
	reportsMax     = 512 // in one request
	workerIdleMax  = 5 * time.Second
	retryDelay     = 500 * time.Millisecond
)

// queue is the agent's side of the queue of one MDT.
type queue struct {
	*Agent
	mdt  uint16
	wake chan struct{} // A task has ended.
	idle chan func()   // Workers without a task receive from it.

	mutex  sync.Mutex
	active map[uint64]*activeTask
	ended  []protocol.Report
}

type activeTask struct {
	tasks.Task
	cancel context.CancelFunc
}

func (a *Agent) serve(ctx context.Context, mdt uint16) {
	q := &queue{Agent: a, mdt: mdt, wake: make(chan struct{}, 1), idle: make(chan func()), active: map[uint64]*activeTask{}}
	go q.reportAll(ctx)
	var trouble trouble
	for wait := time.Duration(0); ctx.Err() == nil; {
		take := protocol.Take{Agent: a.name, Offers: a.offers(), WaitMilliseconds: int(wait.Milliseconds())}
		reply, err := a.cluster.Call(protocol.MDT(mdt), protocol.Request{Take: &take})
		if mdt == 0 {
			metrics.SetConnected(err == nil)
		}
		if err != nil {
			wait = 0
			trouble.log(ctx, err)
			store.Pause(ctx, retryDelay)
			continue
		}
		if wait == 0 {
			logs.Info("taking tasks from MDT%04x", mdt)
			wait, trouble = takeWait, ""
		}
		for _, task := range reply.Tasks {
			q.start(ctx, task)
		}
	}
}

// trouble is the last reason for which the file system could not be used.
type trouble string

// log leaves out repetitions.
func (t *trouble) log(ctx context.Context, err error) {
	if ctx.Err() != nil || *t == trouble(err.Error()) {
		return
	}
	*t = trouble(err.Error())
	switch {
	case errors.Is(err, syscall.EOPNOTSUPP):
		logs.Warning("waiting for feature level 13; see tfs-upgrade(1)")
	case errors.Is(err, syscall.EPERM):
		logs.Error("cannot reach the file system: the MDS refuses the agent; give it an admin key with --key, " +
			"or run it as root if the file system has no keys")
	default:
		logs.Warning("cannot reach the file system: %v; retrying", err)
	}
}

func (q *queue) start(parent context.Context, taken protocol.Task) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	if q.active[taken.ID] != nil || !q.admit(taken.Bucket) {
		return
	}
	ctx, cancel := context.WithCancel(parent)
	rank := limit.Rank{Urgent: taken.Urgency == protocol.Reader || !taken.Kind.IsForFile(), Sequence: q.sequence.Add(1)}
	task := &activeTask{tasks.Task{Task: taken, Settings: q.settings.Load(), Rank: rank}, cancel}
	q.active[taken.ID] = task
	run := func() {
		defer cancel()
		start := time.Now()
		err := q.runner.Run(ctx, &task.Task)
		q.dismiss(taken.Bucket) // before the report, which makes the MDS ask for a new offer
		q.finish(task, err, ctx.Err() != nil, time.Since(start))
	}
	select {
	case q.idle <- run:
	default:
		go q.work(run)
	}
}

// work goes on with further tasks, because a new goroutine would have to grow its stack for the SDK again.
func (q *queue) work(run func()) {
	for {
		run()
		select {
		case run = <-q.idle:
		case <-time.After(workerIdleMax):
			return
		}
	}
}

func (q *queue) finish(task *activeTask, err error, isCancelled bool, duration time.Duration) {
	report := protocol.Report{Task: task.ID, State: "ended", Progress: task.Snapshot()}
	errno, retry := tasks.Outcome(task.Kind, err)
	outcome := "done"
	switch {
	case err == nil:
		metrics.TaskSeconds.WithLabelValues(task.Bucket, string(task.Kind)).Observe(duration.Seconds())
		logs.Debug("%s of %s %q took %v", task.Kind, task.Bucket, task.File.Origin.Key, duration)
	case retry || isCancelled:
		outcome, report.State, report.Message = "retry", "retry", tasks.Shortened(err.Error())
		logs.Debug("%s returns to the queue: %v", task.Kind, err)
	default:
		outcome, report.Error, report.Message = "failed", uint16(errno), tasks.Shortened(err.Error())
		logs.Warning("%s failed: %v", task.Kind, err)
	}
	metrics.Tasks.WithLabelValues(task.Bucket, string(task.Kind), outcome).Inc()
	q.mutex.Lock()
	defer q.mutex.Unlock()
	delete(q.active, task.ID)
	if err == nil || !isCancelled {
		q.ended = append(q.ended, report)
	}
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// reportAll sends the tasks that end during one request with the next. If a request fails, its
// tasks return to the queue when their leases end.
func (q *queue) reportAll(ctx context.Context) {
	ticker := time.NewTicker(reportInterval)
	defer ticker.Stop()
	for {
		withRunning := false
		select {
		case <-q.wake:
		case <-ticker.C:
			withRunning = true
		case <-ctx.Done():
			return
		}
		for reports := range slices.Chunk(q.collect(withRunning), reportsMax) {
			reply, err := q.cluster.Call(protocol.MDT(q.mdt), protocol.Request{Report: reports})
			if err != nil {
				logs.Debug("cannot report to MDT%04x: %v", q.mdt, err)
			}
			q.abandon(reply.Unknown)
		}
	}
}

func (q *queue) collect(withRunning bool) []protocol.Report {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	reports := q.ended
	q.ended = nil
	if withRunning {
		for id, task := range q.active {
			reports = append(reports, protocol.Report{Task: id, State: "running", Progress: task.Snapshot()})
		}
	}
	return reports
}

func (q *queue) abandon(ids []uint64) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	for _, id := range ids {
		if task := q.active[id]; task != nil {
			task.cancel()
		}
	}
}
