package tasks

import (
	"context"
	"slices"
	"sync"
	"time"

	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/protocol"
)

const (
	batchedBytesMax   = 1 << 20 // of one object
	fillBatchFilesMax = 64
	// A batch without a blocked reader waits this long for more files.
	fillBatchDelay = 20 * time.Millisecond
	// Then the files of a batch go their own ways, so that a failed OST delays only those that need it.
	fillBatchPatience = 2 * time.Second
	// With this many batches of an MDT in flight, further files are restored singly.
	fillBatchesMax = 16
)

// fillBatches stores the small objects of concurrent restores together. While one batch of an MDT is
// in flight, the next one grows. Thread-safe.
type fillBatches struct {
	mutex sync.Mutex
	lanes map[uint16]*fillLane
}

type fillLane struct {
	growing  *fillBatch
	previous <-chan struct{} // `ended` of the last batch
	inFlight int
}

type fillBatch struct {
	objects       []protocol.Downloaded
	awaited, full chan struct{}
	noteReader    func()
	ended         chan struct{}
	errors        []error // nil after `ended`: the batch is stuck
}

// store returns false if the caller has to restore the file by itself. The data must not change afterwards then.
func (b *fillBatches) store(ctx context.Context, cluster protocol.Cluster, object protocol.Downloaded, isAwaited bool) bool {
	batch, index := b.join(cluster, object)
	if batch == nil {
		return false
	}
	if isAwaited {
		batch.noteReader()
	}
	select {
	case <-batch.ended:
		return batch.errors != nil && batch.errors[index] == nil
	case <-ctx.Done():
		return false
	}
}

func (b *fillBatches) join(cluster protocol.Cluster, object protocol.Downloaded) (*fillBatch, int) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	mdt := protocol.MDTOf(object.Inode)
	if b.lanes == nil {
		b.lanes = map[uint16]*fillLane{}
	}
	if b.lanes[mdt] == nil {
		b.lanes[mdt] = &fillLane{}
	}
	lane := b.lanes[mdt]
	batch := lane.growing
	if batch == nil {
		if lane.inFlight == fillBatchesMax {
			return nil, 0
		}
		batch = &fillBatch{awaited: make(chan struct{}), full: make(chan struct{}), ended: make(chan struct{})}
		batch.noteReader = sync.OnceFunc(func() { close(batch.awaited) })
		go b.send(cluster, lane, batch, lane.previous)
		lane.growing, lane.previous = batch, batch.ended
		lane.inFlight++
	}
	if batch.objects = append(batch.objects, object); len(batch.objects) == fillBatchFilesMax {
		lane.growing = nil
		close(batch.full)
	}
	return batch, len(batch.objects) - 1
}

func (b *fillBatches) send(cluster protocol.Cluster, lane *fillLane, batch *fillBatch, previous <-chan struct{}) {
	select {
	case <-batch.awaited:
	case <-batch.full:
	case <-time.After(fillBatchDelay):
	}
	if previous != nil {
		select {
		case <-previous:
		case <-batch.full:
		}
	}
	b.mutex.Lock()
	if lane.growing == batch {
		lane.growing = nil
	}
	b.mutex.Unlock()

	impatience := time.AfterFunc(fillBatchPatience, func() { close(batch.ended) })
	outcomes := cluster.Restore(batch.objects)
	if failed := slices.IndexFunc(outcomes, func(err error) bool { return err != nil }); failed >= 0 {
		logs.Debug("cannot restore %q in a batch: %v", batch.objects[failed].Origin.Key, outcomes[failed])
	}
	b.mutex.Lock()
	lane.inFlight--
	b.mutex.Unlock()
	if impatience.Stop() {
		batch.errors = outcomes
		close(batch.ended)
	}
}
