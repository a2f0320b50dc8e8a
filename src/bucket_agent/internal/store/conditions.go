package store

import (
	"context"
	"strings"
	"sync"

	"trainfs/bucket_agent/internal/keys"
	"trainfs/bucket_agent/internal/limit"
)

const (
	markerText     = "trainfs-bucket-agent uses this object to test conditional writes. You can delete it.\n"
	markerMetadata = "trainfs-probe"
	impossibleETag = "00000000000000000000000000000000"
)

// conditionCheck runs one test at a time, and remembers a success.
type conditionCheck struct {
	mutex     sync.Mutex
	hasPassed bool
}

func (c *conditionCheck) run(test func() error) error {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.hasPassed {
		return nil
	}
	err := test()
	c.hasPassed = err == nil
	return err
}

// CheckConditions returns nil if the server honours If-Match and If-None-Match on PUT.
// Upload tests multipart uploads before the first one.
func (b *Bucket) CheckConditions(ctx context.Context, rank limit.Rank) error {
	return b.puts.run(func() error { return b.testConditions(ctx, rank, b.put) })
}

// testConditions writes only the marker, with conditions that must fail.
func (b *Bucket) testConditions(ctx context.Context, rank limit.Rank, write func(context.Context, limit.Rank, Upload) (Object, error)) error {
	marker := Upload{Key: keys.Marker, Data: strings.NewReader(markerText), SizeBytes: int64(len(markerText)),
		Metadata: map[string]string{markerMetadata: "1"}}
	found, err := b.Head(ctx, rank, marker.Key, "")
	if Is(err, Missing) {
		if _, err = b.put(ctx, rank, marker); Is(err, Changed) { // Another agent was faster.
			err = nil
		}
	} else if err == nil && found.Metadata[markerMetadata] == "" && found.SizeBytes != marker.SizeBytes {
		err = b.failure(Unsupported, marker.Key, "exports need this key for a test, but another object has it; rename that object")
	}
	if err != nil {
		return err
	}
	for _, marker.Replaces = range []string{"", impossibleETag} {
		if _, err := write(ctx, rank, marker); err == nil {
			return b.failure(Unsupported, "", "%s ignores conditional writes, so an export could overwrite objects of others", b.Server())
		} else if !Is(err, Changed) {
			return err
		}
	}
	return nil
}
