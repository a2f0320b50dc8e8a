package tasks

// A link records its url and its endpoint. An agent with another url must not work for it. Another endpoint can
// be a second address of the same server, which the version IDs of a sample show.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"trainfs/bucket_agent/internal/limit"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

const (
	// Agents recognize a wrong store in each other's offers by these words.
	mismatchWords = " was linked as "
	// After a refusal. A sample can read all origins, so the pause is also at least ten times its duration.
	resamplePause = time.Minute
)

// storeChecks is thread-safe once the agent's name is set.
type storeChecks struct {
	agent     string
	status    atomic.Pointer[protocol.Reply] // about a second old at most
	endpoints sync.Map                       // an *endpointCheck for each name of a bucket
}

type endpointCheck struct {
	sampling  sync.Mutex
	isWatched atomic.Bool
	last      atomic.Pointer[endpointVerdict]
}

type endpointVerdict struct {
	mismatch string // what was checked
	refusal  error
	until    time.Time // of a refusal
}

// SetAgentName must precede all tasks.
func (r *Runner) SetAgentName(name string) { r.stores.agent = name }

// The name of a bucket is unique in all regions.
func endpointOf(bucket *store.Bucket) string { return cmp.Or(bucket.Endpoint, "Amazon S3") }

func linkOf(status *protocol.Reply, bucket string) (protocol.Link, bool) {
	if status != nil {
		for _, link := range status.Links {
			if link.Bucket == bucket {
				return link, true
			}
		}
	}
	return protocol.Link{}, false
}

// mismatchOf says how the configuration differs from the link, or nothing.
func mismatchOf(bucket *store.Bucket, link protocol.Link) string {
	start := "bucket " + bucket.Name + mismatchWords + link.Source
	switch {
	case link.Source != "" && link.Source != bucket.URL():
		return fmt.Sprintf("%s, but its url is now %s", start, bucket.URL())
	case link.Endpoint != "" && link.Endpoint != endpointOf(bucket):
		return fmt.Sprintf("%s at %s, but its endpoint is now %s", start, link.Endpoint, endpointOf(bucket))
	}
	return ""
}

func wrongStore(mismatch string) error {
	return &store.Error{Reason: store.Misconfigured,
		Message: mismatch + "; correct the agent's configuration or, if the objects have moved there, run tfs bucket link again"}
}

func (s *storeChecks) endpointCheck(bucket string) *endpointCheck {
	found, _ := s.endpoints.LoadOrStore(bucket, &endpointCheck{})
	return found.(*endpointCheck)
}

// knownRefusal sends no request. It refuses another endpoint until a sample has shown that it is right.
func (s *storeChecks) knownRefusal(bucket *store.Bucket, link protocol.Link) (needsSample bool, refusal error) {
	mismatch := mismatchOf(bucket, link)
	if mismatch == "" {
		return false, nil
	}
	if last := s.endpointCheck(bucket.Name).last.Load(); last != nil && last.mismatch == mismatch {
		return last.refusal != nil && time.Now().After(last.until), last.refusal
	}
	return link.Source == bucket.URL(), wrongStore(mismatch)
}

// hasRightAgent says whether another agent offers the bucket, and reports no wrong store.
func (s *storeChecks) hasRightAgent(bucket string) bool {
	status := s.status.Load()
	if status == nil {
		return false
	}
	for _, agent := range status.Status.Agents {
		for _, offer := range agent.Offers {
			if agent.Name != s.agent && offer.Bucket == bucket && !strings.Contains(offer.Problem, mismatchWords) {
				return true
			}
		}
	}
	return false
}

// StoreProblem says why the bucket's configuration does not suit its link, or nothing. With `standsBy`, the agent
// leaves all tasks to others. Otherwise it takes them, so that commands fail with the reason. It does not block.
func (r *Runner) StoreProblem(bucket *store.Bucket) (problem string, standsBy bool) {
	link, _ := linkOf(r.stores.status.Load(), bucket.Name)
	if _, refusal := r.stores.knownRefusal(bucket, link); refusal != nil {
		return refusal.Error(), r.stores.hasRightAgent(bucket.Name)
	}
	return "", false
}

// WatchStores takes MDT0's latest status, and starts the samples that are due.
func (r *Runner) WatchStores(ctx context.Context, settings *Settings, status protocol.Reply) {
	r.stores.status.Store(&status)
	for name, bucket := range settings.Buckets {
		link, _ := linkOf(&status, name)
		check := r.stores.endpointCheck(name)
		if needsSample, _ := r.stores.knownRefusal(bucket, link); needsSample && check.isWatched.CompareAndSwap(false, true) {
			go func() {
				defer check.isWatched.Store(false)
				r.sampleEndpoint(ctx, limit.Rank{Urgent: true}, bucket, link)
			}()
		}
	}
}

// checkStore keeps a changed configuration from removing or releasing files, or exporting them to another place.
func (r *Runner) checkStore(ctx context.Context, rank limit.Rank, bucket *store.Bucket, link protocol.Link) error {
	needsSample, err := r.stores.knownRefusal(bucket, link)
	if needsSample {
		err = r.sampleEndpoint(ctx, rank, bucket, link)
	}
	if err != nil && r.stores.hasRightAgent(bucket.Name) {
		return fmt.Errorf("%v: %w", err, errElsewhere)
	}
	return err
}

// checkLinkedStore is checkStore for a bucket that may have no link.
func (r *Runner) checkLinkedStore(ctx context.Context, rank limit.Rank, bucket *store.Bucket) error {
	if problem, _ := r.StoreProblem(bucket); problem == "" && r.stores.status.Load() != nil {
		return nil
	}
	status, err := r.status.fetch(r.cluster)
	if err != nil {
		return err
	}
	r.stores.status.Store(&status)
	link, _ := linkOf(&status, bucket.Name)
	return r.checkStore(ctx, rank, bucket, link)
}

func (r *Runner) sampleEndpoint(ctx context.Context, rank limit.Rank, bucket *store.Bucket, link protocol.Link) error {
	check := r.stores.endpointCheck(bucket.Name)
	check.sampling.Lock()
	defer check.sampling.Unlock()
	if needsSample, refusal := r.stores.knownRefusal(bucket, link); !needsSample {
		return refusal
	}
	start := time.Now()
	files, scanErr := r.takeSample(ctx, bucket.Name, func() {})
	pause := 10 * time.Since(start)
	missing, err := files.missing(ctx, func(ctx context.Context, origin protocol.Origin) (bool, error) {
		return store.Persist(ctx, 1, func() (bool, error) { return hasData(ctx, rank, bucket, origin, origin.Version) })
	})
	verdict := &endpointVerdict{mismatch: mismatchOf(bucket, link)}
	switch err = cmp.Or(scanErr, err); {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		verdict.refusal = wrongStore(fmt.Sprintf("%s, which cannot be checked (%v)", verdict.mismatch, err))
	case !files.isNearlyAll(missing):
		verdict.refusal, pause = wrongStore(verdict.mismatch+", which "+files.describeLack(missing)), max(pause, resamplePause)
	case len(files) == 0:
		verdict.refusal = wrongStore(verdict.mismatch)
	case !slices.ContainsFunc(files, func(file protocol.File) bool { return file.Origin.Version != "" }):
		verdict.refusal, pause = wrongStore(verdict.mismatch+", which could be a copy"), max(pause, resamplePause)
	}
	verdict.until = time.Now().Add(pause)
	check.last.Store(verdict)
	return verdict.refusal
}
