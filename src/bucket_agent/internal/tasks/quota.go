package tasks

import (
	"context"
	"slices"
	"strings"
	"syscall"
	"time"

	"trainfs/bucket_agent/internal/store"
)

const (
	postponedMax = 100_000
	// A removed file counts for its quota until its readers have closed it.
	quotaRoundsMax, quotaPause = 4, time.Second
)

func (f *refresh) quotaError() error {
	return fail(syscall.EDQUOT, "the files of bucket %s exceed a trainfs quota of user %d, group %d or the linked directory's project; "+
		"they get the owners of that directory, and count in full even while they are released; see tfs quota, and raise the limit",
		f.bucket.Name, f.top.UID, f.top.GID)
}

// postpone stores entries that a quota has refused. They may fit after other files have been replaced by smaller ones.
func (f *refresh) postpone(entries ...entry) error {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	if len(f.overQuota)+len(entries) > postponedMax {
		return f.quotaError()
	}
	f.overQuota = append(f.overQuota, entries...)
	return nil
}

// importOverQuota runs after all other imports.
func (f *refresh) importOverQuota(ctx context.Context) error {
	for round := 0; len(f.overQuota) > 0; round++ {
		if progress := f.task.Snapshot(); round == quotaRoundsMax || progress.Removed+progress.Replaced == 0 {
			return f.quotaError()
		}
		if round > 0 && !store.Pause(ctx, quotaPause) {
			return context.Cause(ctx)
		}
		entries := f.overQuota
		f.overQuota = nil
		slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(a.Key, b.Key) })
		err := f.importBatches(ctx, func(_ context.Context, sorter *batcher) error {
			for _, each := range entries {
				sorter.add(each)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
