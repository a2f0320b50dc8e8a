package tasks

import (
	"context"
	"errors"
	"strings"

	"trainfs/bucket_agent/internal/keys"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

const (
	rememberedKeysMax = 1 << 25 // 256 MiB for each set
	pagesAhead        = 4
	// A refresh lists the bucket a second time if the objects need more memory than this.
	cachedListingBytesMax = 128 << 20
	cachedObjectBytes     = 160 // besides its strings
)

// lister passes each object of the bucket to `visit`, in the server's order.
type lister func(ctx context.Context, visit func(store.Object)) error

// list is the lister that sends requests. It fetches the next pages while `visit` works.
func (f *refresh) list(ctx context.Context, visit func(store.Object)) error {
	pages := make(chan []store.Object, pagesAhead)
	var err error
	go func() {
		defer close(pages)
		for listing := f.bucket.List(f.task.Rank, f.versioning.HasIDs); !listing.IsComplete; {
			var page []store.Object
			if page, err = listing.NextPage(ctx); err != nil {
				return
			}
			pages <- page
		}
	}()
	var count, sizeBytes int64
	for page := range pages {
		for _, object := range page {
			if object.Key != "" && object.Key != keys.Marker {
				count, sizeBytes = count+1, sizeBytes+object.SizeBytes
				visit(object)
			}
		}
		f.task.update(func(p *protocol.Progress) { p.Objects, p.Bytes = count, sizeBytes })
	}
	return err
}

func pathOf(object store.Object) (keys.Path, error) {
	path, err := keys.ToPath(object.Key)
	if err == nil && path.Name == "" && object.SizeBytes > 0 {
		err = errors.New("it ends with a slash, but has data")
	}
	return path, err
}

// completeListing is what a refresh must know before its first change.
type completeListing struct {
	keys     *keys.Set // also those of all folders, which end with a slash
	versions *keys.Set // of versionName
	hasIDs   bool
	again    lister
}

func (l *completeListing) versionName(object store.Object) string {
	if !l.hasIDs {
		object.Version = ""
	}
	return object.Key + "\x00" + object.ETag + "\x00" + object.Version
}

func (f *refresh) listCompletely(ctx context.Context) (*completeListing, error) {
	l := &completeListing{keys: keys.NewSet(rememberedKeysMax), versions: keys.NewSet(rememberedKeysMax), hasIDs: f.versioning.HasIDs, again: f.list}
	var cached []store.Object
	cachedBytes, previous := 0, ""
	err := f.list(ctx, func(object store.Object) {
		cached = append(cached, object)
		cachedBytes += cachedObjectBytes + len(f.bucket.Prefix) + len(object.Key) + len(object.ETag) + len(object.Version)
		if cachedBytes > cachedListingBytesMax {
			cached = nil
		}
		if _, err := pathOf(object); err == nil {
			l.add(object, previous)
			previous = object.Key
		}
	})
	l.keys.Seal()
	l.versions.Seal()
	if share := l.keys.Share(); share > 1 {
		f.task.note("the bucket has more than %d objects, so each refresh checks a random 1/%d of the files for deleted objects", rememberedKeysMax, share)
	}
	if cachedBytes <= cachedListingBytesMax {
		l.again = func(_ context.Context, visit func(store.Object)) error {
			for _, object := range cached {
				visit(object)
			}
			return nil
		}
	}
	return l, err
}

func (l *completeListing) add(object store.Object, previousKey string) {
	l.keys.Add(object.Key)
	l.versions.Add(l.versionName(object))
	for i, character := range object.Key {
		if character == '/' && !strings.HasPrefix(previousKey, object.Key[:i+1]) {
			l.keys.Add(object.Key[:i+1])
		}
	}
}

// isFolder is true if a new link would show a directory at the key of a file.
func (l *completeListing) isFolder(key string) bool { return l.keys.Has(key + "/") }
