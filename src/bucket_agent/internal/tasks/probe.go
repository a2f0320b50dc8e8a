package tasks

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

// A user waits for the result, so a server that stays silent gets less than its usual timeout.
const pingTimeout = 10 * time.Second

// The files by which a probe judges a url, and the time in which it looks for them.
const (
	sampledFilesMax = 16
	sampleTimeout   = 10 * time.Second
)

// sampleKeys returns the keys of some files that a refresh would remove if their objects were missing.
func (r *Runner) sampleKeys(parent context.Context, bucket string) (sample []string, err error) {
	ctx, cancel := context.WithTimeout(parent, sampleTimeout)
	defer cancel()
	err = r.scan(ctx, bucket, "all", func(files []protocol.File) {
		for _, file := range files {
			if len(sample) < sampledFilesMax && !file.Sealed && !file.Dirty && file.Origin.ETag != "" {
				sample = append(sample, file.Origin.Key)
			}
		}
		if len(sample) == sampledFilesMax {
			cancel()
		}
	})
	if ctx.Err() != nil {
		err = context.Cause(parent)
	}
	return sample, err
}

// checkNewSource keeps a mistyped url from becoming that of a link, whose refresh would remove the files.
// Files without a link come from the restore of a backup.
func (r *Runner) checkNewSource(ctx context.Context, t *Task, bucket *store.Bucket, isEmpty bool) error {
	link, err := r.findLink(bucket.Name)
	isLinked := err == nil
	if !isLinked && !errors.Is(err, syscall.ENOENT) {
		return err
	}
	if isLinked && checkSource(bucket, link) == nil || !isLinked && !isEmpty {
		return nil
	}
	refuse := func(lack string) error {
		return fail(syscall.EINVAL, "bucket %s was linked as %s, but its url is now %s, which has %s; nothing was changed; "+
			"correct the url, or first run: tfs bucket unlink %[1]s", bucket.Name, link.Source, bucket.URL(), lack)
	}
	if isLinked && isEmpty {
		return refuse("no objects")
	}
	sample, err := r.sampleKeys(ctx, bucket.Name)
	if err != nil || len(sample) == 0 {
		return err
	}
	if !isLinked {
		return fail(syscall.EINVAL, "%s has no objects, but files refer to this bucket; nothing was changed; "+
			"correct the url, or first run: tfs bucket unlink %s", bucket.Describe(""), bucket.Name)
	}
	for _, key := range sample {
		if _, err := bucket.Head(ctx, t.Rank, key, ""); !store.Is(err, store.Missing) {
			return err
		}
	}
	return refuse(fmt.Sprintf("none of the keys that were tried, such as '%s'", sample[0]))
}

func (r *Runner) probe(ctx context.Context, t *Task, bucket *store.Bucket) error {
	t.update(func(p *protocol.Progress) { p.Source = bucket.URL() })
	silent := &store.Error{Reason: store.Unavailable, Message: fmt.Sprintf("%s: cannot reach %s: no response within %v",
		bucket.Describe(""), bucket.Server(), pingTimeout)}
	brief, cancel := context.WithTimeoutCause(ctx, pingTimeout, silent)
	defer cancel()
	isEmpty, err := bucket.Ping(brief, t.Rank)
	if err != nil {
		return err
	}
	if err := r.checkNewSource(ctx, t, bucket, isEmpty); err != nil {
		return err
	}
	if isEmpty {
		t.note("%s has no objects; if you expect some, check url in the agent's configuration", bucket.URL())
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
