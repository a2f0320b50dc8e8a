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
	reply.File.Released = true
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
			return protocol.Reply{Files: []protocol.File{{Inode: 1, SizeBytes: 1, UsedSeconds: time.Now().Unix()}}}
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
		files[i] = protocol.File{Inode: uint64(i + 1), SizeBytes: 1}
	}
	cluster := &fullCluster{tried: map[uint64]int{}, page: func(uint64) protocol.Reply { return protocol.Reply{Files: files} }}
	task, _ := readerTask()
	_, _, err := NewRunner(cluster).makeSpace(t.Context(), task, protocol.Fit{NeededBytes: 1}, true)
	if err != nil || len(cluster.tried) != len(files) || cluster.tried[candidatesMax] != 1 {
		t.Errorf("got %v after trying %d of %d files", err, len(cluster.tried), len(files))
	}
}

func TestARestoreTriesOnlyReleasesThatHelp(t *testing.T) {
	files := []protocol.File{{Inode: 1, SizeBytes: 10}, {Inode: 2, SizeBytes: 20, Open: true},
		{Inode: 3, SizeBytes: 10},
		{Inode: 4, SizeBytes: 99, Elsewhere: true}, {Inode: 5, SizeBytes: 99, FreesLater: true}, {Inode: 6, SizeBytes: 99}}
	for _, each := range []struct {
		neededBytes int64
		tried       int
		hasSpared   bool
	}{{30, 1, true}, {60, 2, true}, {90, 1, true}, {120, 0, true}, {121, 0, false}} {
		synctest.Test(t, func(t *testing.T) {
			files[2].UsedSeconds = time.Now().Unix()
			cluster := &fullCluster{tried: map[uint64]int{}, page: func(uint64) protocol.Reply { return protocol.Reply{Files: files} }}
			runner := NewRunner(cluster)
			runner.space.refused.add(files[5], time.Now())
			task, _ := readerTask()
			_, hasSpared, err := runner.makeSpace(t.Context(), task, protocol.Fit{NeededBytes: each.neededBytes}, true)
			if err != nil || len(cluster.tried) != each.tried || hasSpared != each.hasSpared {
				t.Errorf("%+v: got %v and %v after trying %v", each, hasSpared, err, cluster.tried)
			}
		})
	}
}

func TestARefusalEndsWithItsPauseOrItsOrigin(t *testing.T) {
	var refused refusals
	file, now := protocol.File{Inode: 1}, time.Now()
	refused.add(file, now)
	refused.add(file, now)
	if !refused.has(file, now.Add(refusalPauseLeast)) || refused.has(file, now.Add(2*refusalPauseLeast)) {
		t.Error("the second pause is not twice as long")
	}
	if file.Origin.Version = "new"; refused.has(file, now) {
		t.Error("an exported file is still refused")
	}
}
