package tasks

import (
	"context"
	"fmt"
	"time"

	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

// A user waits for the result, so a server that stays silent gets less than its usual timeout.
const pingTimeout = 10 * time.Second

func probe(ctx context.Context, t *Task, bucket *store.Bucket) error {
	t.update(func(p *protocol.Progress) { p.Source = bucket.URL() })
	silent := &store.Error{Reason: store.Unavailable, Message: fmt.Sprintf("%s: cannot reach %s: no response within %v",
		bucket.Describe(""), bucket.Server(), pingTimeout)}
	brief, cancel := context.WithTimeoutCause(ctx, pingTimeout, silent)
	defer cancel()
	if err := bucket.Ping(brief, t.Rank); err != nil {
		return err
	}
	versioning, err := bucket.Versioning(ctx, t.Rank)
	if err != nil {
		return err
	}
	if versioning.Note != "" {
		t.note("%s", versioning.Note)
	}
	t.update(func(p *protocol.Progress) { p.Versioned = versioning.IsEnabled })
	if !bucket.Export {
		return nil
	}
	if err := bucket.CheckConditions(ctx, t.Rank); err != nil {
		t.note("exports are refused: %v", err)
		return context.Cause(ctx)
	}
	t.update(func(p *protocol.Progress) { p.Exports = true })
	return nil
}
