package store

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"sync/atomic"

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
	mutex       sync.Mutex
	hasPassed   bool
	omitsQuotes atomic.Bool // The server takes If-Match only without them.
}

type writer func(context.Context, limit.Rank, Upload) (Object, error)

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
	return b.puts.run(func() error { return b.testConditions(ctx, rank, b.put, false) })
}

// testConditions writes only the marker, with conditions that must fail.
func (b *Bucket) testConditions(ctx context.Context, rank limit.Rank, write writer, omitsQuotes bool) error {
	marker := Upload{Key: keys.Marker, Data: strings.NewReader(markerText), SizeBytes: int64(len(markerText)),
		Metadata: map[string]string{markerMetadata: "1"}, omitsQuotes: omitsQuotes}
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

// writeConditionally fails with Changed only if the object has changed. Some servers refuse an ETag in quotes for a write.
func (b *Bucket) writeConditionally(ctx context.Context, rank limit.Rank, check *conditionCheck, write writer, upload Upload) (Object, error) {
	for upload.omitsQuotes = check.omitsQuotes.Load(); ; upload.omitsQuotes = true {
		object, err := write(ctx, rank, upload)
		if err == nil && upload.omitsQuotes {
			check.omitsQuotes.Store(true)
		}
		if upload.Replaces == "" || !Is(err, Changed) {
			return object, err
		}
		if present, headErr := b.Head(ctx, rank, upload.Key, ""); headErr != nil || present.ETag != upload.Replaces {
			return object, cmp.Or(headErr, err)
		}
		if upload.omitsQuotes {
			return object, b.failure(Unsupported, upload.Key, "%s refuses If-Match although the object has that ETag; give the file another name", b.Server())
		}
		if err := b.testConditions(ctx, rank, write, true); err != nil {
			return object, err
		}
	}
}
