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

// The files by which a probe judges a url.
const sampledFilesMax = 16

// sampleOrigins returns the origins of some files that a refresh would remove if their objects were missing.
// It has no timeout, because only a complete scan shows that there are none.
func (r *Runner) sampleOrigins(parent context.Context, t *Task) (sample []protocol.Origin, err error) {
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	err = r.scan(ctx, t.Bucket, "all", func(files []protocol.File) {
		t.update(func(p *protocol.Progress) { p.Objects++ }) // tfs waits while this grows
		for _, file := range files {
			if len(sample) < sampledFilesMax && !file.Sealed && !file.Dirty && file.Origin.ETag != "" {
				sample = append(sample, file.Origin)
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
	if isLinked && checkSource(bucket, link) == nil {
		return nil
	}
	refuse := func(lack string) error {
		past := "files refer to the bucket " + bucket.Name
		if isLinked {
			past = fmt.Sprintf("bucket %s was linked as %s", bucket.Name, link.Source)
		}
		return fail(syscall.EINVAL, "%s, but its url is now %s, which %s; nothing was changed; "+
			"correct the url, or first run: tfs bucket unlink %s", past, bucket.URL(), lack, bucket.Name)
	}
	if isLinked && isEmpty {
		return refuse("has no objects")
	}
	sample, err := r.sampleOrigins(ctx, t)
	if err != nil || len(sample) == 0 {
		return err
	}
	if isEmpty {
		return refuse("has no objects")
	}
	var missing []string
	for _, origin := range sample {
		if _, err := bucket.Head(ctx, t.Rank, origin.Key, ""); store.Is(err, store.Missing) {
			// A deleted object whose version remains shows the right url too.
			if origin.Version == "" || bucket.Check(ctx, t.Rank, objectOf(origin)) != nil {
				missing = append(missing, origin.Key)
			}
		} else if err != nil {
			return err
		}
	}
	if 2*len(missing) < len(sample) {
		return nil
	}
	return refuse(fmt.Sprintf("lacks %d of the %s in a sample, such as '%s'", len(missing), counted(int64(len(sample)), "key"), missing[0]))
}

func (r *Runner) probe(ctx context.Context, t *Task, bucket *store.Bucket) error {
	t.update(func(p *protocol.Progress) { p.Source = bucket.URL() })
	silent := &store.Error{Reason: store.Unavailable, Message: fmt.Sprintf("%s: cannot reach %s: no response within %v",
		bucket.Describe(""), bucket.Server(), pingTimeout)}
	brief, cancel := context.WithTimeoutCause(ctx, pingTimeout, silent)
	defer cancel()
	sample, isEmpty, err := bucket.Ping(brief, t.Rank)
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
	if sample != "" { // A policy can allow other keys, so this is no error.
		if right := bucket.MissingRight(ctx, t.Rank, sample, versioning); right != "" {
			t.note("the agent may not read the object '%s', so reads will fail; give it the right %s", sample, right)
		}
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
