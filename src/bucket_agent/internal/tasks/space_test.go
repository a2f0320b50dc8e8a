package tasks

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"trainfs/bucket_agent/internal/config"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

// fullCluster has no free space, and none of its files can be released.
type fullCluster struct {
	protocol.Cluster
	page  func(after uint64) protocol.Reply
	tried map[uint64]int
}

func (c *fullCluster) Space() (protocol.Space, error) {
	return protocol.Space{TotalBytes: 1 << 30}, nil
}

func (c *fullCluster) Call(_ uint64, request protocol.Request) (reply protocol.Reply, err error) {
	if request.Scan != nil {
		return c.page(request.Scan.After), nil
	}
	reply.Status.MDTs = append(reply.Status.MDTs, 0)
	return reply, nil
}

func (c *fullCluster) Stat(inode uint64) (protocol.Stat, error) {
	c.tried[inode]++
	return protocol.Stat{}, syscall.ESTALE
}

func readerTask() (*Task, *store.Bucket) {
	bucket := &store.Bucket{Bucket: config.Bucket{Name: "corpus"}}
	return &Task{Task: protocol.Task{Bucket: bucket.Name, Urgency: protocol.Reader, File: protocol.File{SizeBytes: 1}},
		Settings: &Settings{Buckets: map[string]*store.Bucket{bucket.Name: bucket}}}, bucket
}

func TestAFileInConstantUseDoesNotProlongTheWaitForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds := 0
		runner := NewRunner(&fullCluster{page: func(uint64) protocol.Reply {
			rounds++
			return protocol.Reply{Files: []protocol.File{{Inode: 1, UsedSeconds: time.Now().Unix()}}}
		}})
		task, bucket := readerTask()
		err := runner.fillWithLittleSpace(t.Context(), task, bucket)
		if !errors.Is(err, syscall.ENOSPC) || rounds <= idleSpaceRoundsMax || rounds >= spaceRoundsMax/2 {
			t.Errorf("got %v after %d rounds", err, rounds)
		}
	})
}

func TestWarmerFilesFollowThoseThatCannotBeReleased(t *testing.T) {
	files := make([]protocol.File, candidatesMax+1)
	for i := range files {
		files[i].Inode = uint64(i + 1)
	}
	cluster := &fullCluster{tried: map[uint64]int{}, page: func(uint64) protocol.Reply { return protocol.Reply{Files: files} }}
	task, _ := readerTask()
	_, _, err := NewRunner(cluster).makeSpace(t.Context(), task)
	if err != nil || len(cluster.tried) != len(files) || cluster.tried[candidatesMax] != 1 {
		t.Errorf("got %v after trying %d of %d files", err, len(cluster.tried), len(files))
	}
}

func TestASampleOutlastsASlowScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runner := NewRunner(&fullCluster{page: func(after uint64) protocol.Reply {
			time.Sleep(time.Minute)
			if after < 10 {
				return protocol.Reply{Next: after + 1}
			}
			return protocol.Reply{Files: []protocol.File{{Origin: protocol.Origin{Key: "late", ETag: "etag"}}}}
		}})
		task, _ := readerTask()
		if sample, err := runner.sampleOrigins(t.Context(), task); err != nil || len(sample) != 1 || task.Snapshot().Objects == 0 {
			t.Errorf("got %v and %v, with the progress %v", sample, err, task.Snapshot())
		}
	})
}
