package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

const (
	// A user waits for the result, so a server that stays silent gets less than its usual timeout.
	pingTimeout = 10 * time.Second
	// The refresh of `tfs bucket link` follows its probe within this time, and uses its result.
	probeResultLifetime = time.Second
)

type lastProbe = atomic.Pointer[probeResult]

type probeResult struct {
	bucket     *store.Bucket
	versioning store.Versioning
	at         time.Time
}

func (r *Runner) versioningOf(ctx context.Context, t *Task, bucket *store.Bucket) (store.Versioning, error) {
	if last := r.probed.Swap(nil); last != nil && last.bucket == bucket && time.Since(last.at) < probeResultLifetime {
		return last.versioning, nil
	}
	return store.Persist(ctx, 1, func() (store.Versioning, error) { return bucket.Versioning(ctx, t.Rank) })
}

type probe struct {
	*Runner
	task       *Task
	bucket     *store.Bucket
	notingWait sync.Once
}

// advance shows tfs that it should go on waiting.
func (p *probe) advance() { p.task.update(func(progress *protocol.Progress) { progress.Objects++ }) }

// persist waits out throttling and an expired token, but not a server that is unreachable.
func (p *probe) persist(ctx context.Context, step func() error) (err error) {
	store.Persist(ctx, 1, func() (struct{}, error) {
		if err != nil {
			p.notingWait.Do(func() { p.task.note("waiting: %v", err) })
		}
		p.advance()
		err = step()
		return struct{}{}, err
	})
	return err
}

func (r *Runner) probe(parent context.Context, t *Task, bucket *store.Bucket) error {
	p := &probe{Runner: r, task: t, bucket: bucket}
	t.update(func(progress *protocol.Progress) {
		progress.Source, progress.Endpoint = bucket.URL(), endpointOf(bucket)
	})
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	var versioning store.Versioning
	var versioningErr error
	background.Go(func() {
		versioningErr = p.persist(ctx, func() (err error) { versioning, err = bucket.Versioning(ctx, t.Rank); return err })
	})
	key, isEmpty, err := p.ping(ctx)
	if err == nil && !t.Forced {
		err = p.checkNewStore(ctx, isEmpty)
	}
	if err != nil {
		return err
	}
	if isEmpty {
		t.note("%s has no objects; if you expect some, check url in the agent's configuration", bucket.URL())
	}
	if background.Wait(); versioningErr != nil {
		return versioningErr
	}
	if versioning.Note != "" {
		t.note("%s", versioning.Note)
	}
	t.update(func(progress *protocol.Progress) { progress.Versioned = versioning.IsEnabled })
	if bucket.Export {
		background.Go(func() { p.tryExport(ctx) })
	}
	if err := p.tryRead(ctx, key, versioning); err != nil {
		return err
	}
	background.Wait()
	r.probed.Store(&probeResult{bucket, versioning, time.Now()})
	return context.Cause(ctx)
}

func (p *probe) ping(ctx context.Context) (key string, isEmpty bool, err error) {
	silent := &store.Error{Reason: store.Unavailable, Message: fmt.Sprintf("%s: cannot reach %s: no response within %v",
		p.bucket.Describe(""), p.bucket.Server(), pingTimeout)}
	err = p.persist(ctx, func() (err error) {
		brief, cancel := context.WithTimeoutCause(ctx, pingTimeout, silent)
		defer cancel()
		key, isEmpty, err = p.bucket.Ping(brief, p.task.Rank)
		return err
	})
	return key, isEmpty, err
}

// A policy can allow other keys, so a missing right is no error.
func (p *probe) tryRead(ctx context.Context, key string, versioning store.Versioning) error {
	if key == "" {
		return nil
	}
	return p.persist(ctx, func() error {
		right, err := p.bucket.MissingRight(ctx, p.task.Rank, key, versioning)
		if right != "" {
			p.task.note("the agent may not read the object '%s', so reads will fail; give it the right %s", key, right)
		}
		return err
	})
}

func (p *probe) tryExport(ctx context.Context) {
	if err := p.persist(ctx, func() error { return p.bucket.CheckConditions(ctx, p.task.Rank) }); err == nil {
		p.task.update(func(progress *protocol.Progress) { progress.Exports = true })
	} else if ctx.Err() == nil {
		p.task.note("exports are refused: %v", err)
	}
}

// checkNewStore keeps a mistyped url or endpoint from becoming that of a link, whose refresh would remove or replace the files.
func (p *probe) checkNewStore(ctx context.Context, isEmpty bool) error {
	bucket := p.bucket
	link, err := p.findLink(bucket.Name)
	if err != nil && !errors.Is(err, syscall.ENOENT) {
		return err
	}
	mismatch := mismatchOf(bucket, link)
	hasChanged := mismatch != ""
	if !hasChanged && link.Endpoint != "" {
		return nil
	}
	if !hasChanged { // The files come from the restore of a backup, or their link has no endpoint yet.
		mismatch = fmt.Sprintf("files refer to the bucket %s, but it is now %s at %s", bucket.Name, bucket.URL(), endpointOf(bucket))
	}
	refuse := func(lack string) error {
		return fail(syscall.EINVAL, "%s, which %s; nothing was changed; correct the agent's configuration, or add --force "+
			"to remove and replace those files", mismatch, lack)
	}
	files, err := p.takeSample(ctx, bucket.Name, p.advance)
	if err != nil {
		return err
	}
	if isEmpty && len(files) > 0 {
		return refuse("has no objects")
	}
	missing, err := files.missing(ctx, p.hasObject)
	switch {
	case err != nil:
		return err
	case hasChanged && !files.isNearlyAll(missing), !files.isMostly(missing): // A backup can be much older than the bucket.
		return refuse(files.describeLack(missing))
	case hasChanged:
		return p.checkLastCopies(ctx, link, mismatch)
	}
	return nil
}

// checkLastCopies looks at each released file whose data was made here, because a sample is too little for those.
func (p *probe) checkLastCopies(parent context.Context, link protocol.Link, mismatch string) error {
	group, ctx := errgroup.WithContext(parent)
	group.SetLimit(parallelHeads)
	check := func(file protocol.File) error {
		isAtKey, err := p.isAtKey(file.Inode, link.Directory, file.Origin.Key)
		isThere := false
		if isAtKey { // The refresh gives only such a file the new version ID.
			isThere, err = hasObject(ctx, p.task.Rank, p.bucket, file.Origin)
		} else if err == nil {
			isThere, err = hasData(ctx, p.task.Rank, p.bucket, file.Origin, file.Origin.Version)
		}
		if err != nil || isThere {
			return err
		}
		return fail(syscall.EINVAL, "%s, which lacks the version of '%s' that the released file with inode %#x needs; nothing was changed; "+
			"with the old configuration, run tfs bucket load on exported files and their snapshots, or add --force to leave them unreadable",
			mismatch, file.Origin.Key, file.Inode)
	}
	err := p.scan(ctx, link.Bucket, "released", func(files []protocol.File) {
		p.advance()
		for _, file := range files {
			if file.IsKept() {
				group.Go(func() error { return p.persist(ctx, func() error { return check(file) }) })
			}
		}
	})
	return cmp.Or(group.Wait(), err)
}

func (p *probe) hasObject(ctx context.Context, origin protocol.Origin) (isThere bool, err error) {
	err = p.persist(ctx, func() (err error) {
		isThere, err = hasObject(ctx, p.task.Rank, p.bucket, origin)
		return err
	})
	return isThere, err
}
