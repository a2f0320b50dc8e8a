package tasks

import (
	"sync"
	"sync/atomic"
	"testing"

	"trainfs/bucket_agent/internal/protocol"
)

// countingCluster numbers its replies.
type countingCluster struct {
	protocol.Cluster
	calls atomic.Uint64
}

func (c *countingCluster) Call(uint64, protocol.Request) (protocol.Reply, error) {
	return protocol.Reply{Next: c.calls.Add(1)}, nil
}

func TestTasksShareAStatusThatIsNeverStale(t *testing.T) {
	const tasks = 1000
	var cluster countingCluster
	var status sharedStatus
	var group sync.WaitGroup
	for range tasks {
		group.Go(func() {
			before := cluster.calls.Load()
			if reply, err := status.fetch(&cluster); err != nil || reply.Next <= before {
				t.Errorf("got reply %d and %v after request %d", reply.Next, err, before)
			}
		})
	}
	group.Wait()
	if calls := cluster.calls.Load(); calls > tasks/2 {
		t.Errorf("%d tasks have sent %d requests", tasks, calls)
	}
}
