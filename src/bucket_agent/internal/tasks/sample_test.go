package tasks

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"trainfs/bucket_agent/internal/protocol"
)

func TestASampleReachesTheLateFilesOfASlowScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pages = 1000
		runner := NewRunner(&fullCluster{page: func(after uint64) protocol.Reply {
			time.Sleep(time.Minute)
			return protocol.Reply{Next: (after + 1) % pages, Files: []protocol.File{{Inode: after, Origin: protocol.Origin{ETag: "etag"}}}}
		}})
		reported := 0
		files, err := runner.takeSample(t.Context(), "corpus", func() { reported++ })
		isLate := func(file protocol.File) bool { return file.Inode >= pages/2 }
		if err != nil || len(files) != sampledFilesMax || reported != pages || !slices.ContainsFunc(files, isLate) {
			t.Errorf("got %v and %v after %d pages", files, err, reported)
		}
	})
}
