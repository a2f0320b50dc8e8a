package tasks

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"golang.org/x/sync/errgroup"

	"trainfs/bucket_agent/internal/limit"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

const (
	sampledFilesMax = 64
	// The choice is random, because an unfinished copy of a bucket has just the first keys.
	sampledAmongMax = 1 << 20
)

// sample has the files by which the agent judges whether a store has the objects of a link.
type sample []protocol.File

// takeSample has no timeout, because only a complete scan shows that there is no file.
func (r *Runner) takeSample(parent context.Context, bucket string, afterPage func()) (files sample, err error) {
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	seen := 0
	err = r.scan(ctx, bucket, "all", func(page []protocol.File) {
		afterPage()
		for _, file := range page {
			if !hasLiveOrigin(file) || file.Dirty {
				continue
			}
			if seen++; len(files) < sampledFilesMax {
				files = append(files, file)
			} else if i := rand.IntN(seen); i < sampledFilesMax {
				files[i] = file
			}
		}
		if seen >= sampledAmongMax {
			cancel()
		}
	})
	if ctx.Err() != nil {
		err = context.Cause(parent)
	}
	return files, err
}

// missing returns the sorted keys for which `has` is false.
func (s sample) missing(parent context.Context, has func(context.Context, protocol.Origin) (bool, error)) ([]string, error) {
	group, ctx := errgroup.WithContext(parent)
	group.SetLimit(parallelHeads)
	missing := make([]string, len(s))
	for i, file := range s {
		group.Go(func() error {
			isThere, err := has(ctx, file.Origin)
			if !isThere {
				missing[i] = file.Origin.Key
			}
			return err
		})
	}
	err := group.Wait()
	slices.Sort(missing)
	return slices.DeleteFunc(missing, func(key string) bool { return key == "" }), err
}

// isNearlyAll allows for objects that have changed since the last refresh.
func (s sample) isNearlyAll(missing []string) bool { return 10*len(missing) <= len(s) }

func (s sample) isMostly(missing []string) bool { return len(missing) == 0 || 2*len(missing) < len(s) }

func (s sample) describeLack(missing []string) string {
	return fmt.Sprintf("lacks %d of the %s in a sample, such as '%s', or has other objects there", len(missing), counted(int64(len(s)), "key"), missing[0])
}

// hasObject accepts a copy, which has another version ID, and a deleted or overwritten object whose version remains.
func hasObject(ctx context.Context, rank limit.Rank, bucket *store.Bucket, origin protocol.Origin) (bool, error) {
	if isThere, err := hasData(ctx, rank, bucket, origin, ""); isThere || err != nil || origin.Version == "" {
		return isThere, err
	}
	return hasData(ctx, rank, bucket, origin, origin.Version)
}

// hasData says whether that version of the key, or the current one, has the origin's ETag and size.
func hasData(ctx context.Context, rank limit.Rank, bucket *store.Bucket, origin protocol.Origin, version string) (bool, error) {
	object, err := bucket.Head(ctx, rank, origin.Key, version)
	if store.Is(err, store.Missing) || version != "" && !store.Is(err, store.Unavailable) { // A server may refuse a foreign version ID in any way.
		err = context.Cause(ctx)
	}
	return object.ETag == origin.ETag && object.SizeBytes == origin.SizeBytes && (version == "" || object.Version == version), err
}
