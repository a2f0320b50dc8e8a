package tasks

import (
	"sync"
	"time"

	"trainfs/bucket_agent/internal/protocol"
)

const statusSpacing = 25 * time.Millisecond // between the starts of two requests

// sharedStatus lets many tasks share one request for MDT0's status. It is no cache: each caller gets
// a status that was requested after its call, so an export sees every earlier link and unlink. Thread-safe.
type sharedStatus struct {
	mutex       sync.Mutex
	requestedAt time.Time
	reply       protocol.Reply
	err         error
}

// The caller must not change the reply.
func (s *sharedStatus) fetch(cluster protocol.Cluster) (protocol.Reply, error) {
	calledAt := time.Now()
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if !s.requestedAt.After(calledAt) {
		time.Sleep(time.Until(s.requestedAt.Add(statusSpacing)))
		s.requestedAt = time.Now()
		s.reply, s.err = protocol.FetchStatus(cluster)
	}
	return s.reply, s.err
}
