package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"unicode/utf8"

	"trainfs/bucket_agent/internal/keys"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

// The names in an object's metadata.
const (
	exportIDName = "trainfs-export-id"
	attemptName  = "trainfs-attempt"
)

type export struct {
	*Runner
	task   *Task
	bucket *store.Bucket
	top    uint64 // the linked directory
	key    string
	begun  protocol.Reply
	data   protocol.OpenFile
}

func (r *Runner) export(ctx context.Context, t *Task) error {
	if t.File.Sealed {
		return fail(syscall.EROFS, "a file of a snapshot cannot be exported; clone it into a linked directory")
	}
	status, err := r.status.fetch(r.cluster)
	if err != nil {
		return err
	}
	link, key, err := r.placeOf(t.File, status.Links)
	if err != nil {
		return err
	}
	bucket := t.Settings.Buckets[link.Bucket]
	if bucket == nil {
		return lackOf(t, link.Bucket, status.Status)
	}
	if err := r.checkStore(ctx, t.Rank, bucket, link); err != nil {
		return err
	}
	e := &export{Runner: r, task: t, bucket: bucket, top: link.Directory, key: key}
	if origin := t.File.Origin; !t.File.Dirty && origin.ETag != "" && origin.Bucket == link.Bucket && origin.Key == key {
		if isThere, err := e.checkClean(ctx); err != nil {
			return described(bucket, key, err)
		} else if isThere {
			r.reportDirectory(t, link.Directory, key)
			return nil
		}
	}
	return described(bucket, key, e.run(ctx))
}

// checkClean says whether the key still has the bytes of a clean file. If not, it fails unless an upload may follow.
func (e *export) checkClean(ctx context.Context) (bool, error) {
	file := e.task.File
	present, err := e.bucket.Head(ctx, e.task.Rank, e.key, "")
	switch {
	case store.Is(err, store.Missing) && file.IsKept():
		return false, nil
	case store.Is(err, store.Missing):
		return false, fail(syscall.ESTALE, "the object that the file came from was deleted; run tfs bucket refresh, or give the file another name")
	case err != nil || present.ETag == file.Origin.ETag && present.SizeBytes == file.Origin.SizeBytes:
		return err == nil, err
	}
	if isOwn, err := e.isOwnExport(e.bucket, present); !isOwn {
		return false, cmp.Or(err, errConflict)
	}
	return false, nil
}

// reportDirectory lets tfs tell which of several hard links has the key.
func (r *Runner) reportDirectory(t *Task, directory uint64, key string) {
	names := strings.Split(key, "/")
	for _, name := range names[:len(names)-1] {
		found, err := r.cluster.Lookup(directory, name)
		if err != nil { // The file has been renamed since.
			return
		}
		directory = found.Inode
	}
	t.update(func(p *protocol.Progress) { p.Source = strconv.FormatUint(directory, 10) })
}

// The task goes only to agents with the bucket of the file's origin, if it has one.
func lackOf(t *Task, bucket string, status protocol.Status) error {
	for _, agent := range status.Agents {
		has := func(name string) bool {
			return name == "" || slices.ContainsFunc(agent.Offers, func(offer protocol.Offer) bool { return offer.Bucket == name })
		}
		if has(bucket) && has(t.Bucket) {
			return fmt.Errorf("bucket %s: %w", bucket, errElsewhere)
		}
	}
	if t.Bucket != "" {
		return fail(syscall.EHOSTUNREACH, "the file came from the bucket %s, and no agent has both that and %s; start one", t.Bucket, bucket)
	}
	return fail(syscall.EHOSTUNREACH, "no agent has the bucket %s; start one", bucket)
}

// placeOf returns the innermost link above the file. Of several hard links, the one at the origin's key counts.
func (r *Runner) placeOf(file protocol.File, links []protocol.Link) (found protocol.Link, key string, err error) {
	for _, link := range links {
		if link.Bucket != file.Origin.Bucket {
			continue
		}
		if isThere, err := r.isAtKey(file.Inode, link.Directory, file.Origin.Key); isThere || err != nil {
			return link, file.Origin.Key, err
		}
	}
	for _, link := range links {
		path, err := r.cluster.Path(file.Inode, link.Directory)
		switch {
		case errors.Is(err, syscall.ERANGE) || errors.Is(err, syscall.ENAMETOOLONG):
			return found, "", fail(syscall.ENAMETOOLONG, "the file's path is too long for a key")
		case err != nil && !errors.Is(err, syscall.ENOENT) && !errors.Is(err, syscall.ESTALE):
			return found, "", err
		case err == nil && (key == "" || len(path) < len(key)):
			found, key = link, path
		}
	}
	if key == "" {
		return found, "", fail(syscall.EINVAL, "the file is not in a linked directory; move it into one")
	}
	return found, key, nil
}

func (e *export) checkAllowed() error {
	_, err := keys.ToPath(e.key)
	switch {
	case !e.bucket.Export:
		return fail(syscall.EROFS, "exports are off; set export = true in the agent's configuration")
	case len(e.bucket.Prefix)+len(e.key) > keys.BytesMax:
		return fail(syscall.ENAMETOOLONG, "a key has at most 1024 bytes; rename the file")
	case !utf8.ValidString(e.key):
		return fail(syscall.EILSEQ, "a key must be valid UTF-8; rename the file")
	case err != nil:
		return fail(syscall.EINVAL, "the path cannot be a key: %v", err)
	case e.key == keys.Marker:
		return fail(syscall.EINVAL, "the agent needs this key for itself; rename the file")
	}
	return nil
}

func (e *export) run(ctx context.Context) (err error) {
	if err := e.checkAllowed(); err != nil {
		return err
	}
	if err := e.bucket.CheckConditions(ctx, e.task.Rank); err != nil {
		return err
	}
	// A read would wait for a task of the queue, while this one holds memory that the other may need.
	if source := e.task.Settings.Buckets[e.task.File.Origin.Bucket]; e.task.File.Released && source != nil {
		if err := e.restore(ctx, e.task, source); err != nil {
			return err
		}
		e.task.update(func(p *protocol.Progress) { p.Bytes = 0 })
	}
	inode := e.task.File.Inode
	if e.begun, err = e.cluster.Call(inode, protocol.Request{BeginExport: &protocol.BeginExport{Bucket: e.bucket.Name, Key: e.key}}); err != nil {
		return err
	}
	if e.data, err = e.cluster.Open(inode, false); err != nil {
		return err
	}
	defer e.data.Close()
	object, err := e.upload(ctx)
	if refusal, isRefused := errors.AsType[overwriteRefused](err); isRefused {
		if err = e.adoptInstead(ctx, object, refusal.error); err == nil {
			return nil
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECANCELED) {
		return fail(syscall.ECANCELED, "the file changed during the export, and the bucket is as before; export it again")
	}
	if err != nil {
		return err
	}
	reply, err := e.cluster.Call(inode, protocol.Request{CommitExport: &protocol.CommitExport{
		ExportID: e.begun.ExportID, Attempt: e.begun.Attempt, Origin: originOf(e.bucket, object)}})
	if err == nil && reply.File.Dirty {
		e.task.note("%s has the file as it was before its latest change", e.bucket.Describe(e.key))
	}
	e.task.update(func(p *protocol.Progress) { p.Objects, p.Bytes = 1, object.SizeBytes })
	return err
}

func (e *export) confirm() error {
	_, err := e.cluster.Call(e.task.File.Inode, protocol.Request{CheckExport: &e.begun.Attempt})
	return err
}

func identifier(number uint64) string { return strconv.FormatUint(number, 16) }

var errConflict = fail(syscall.EEXIST, "conflict: the bucket has a version of this object that neither the file came from nor this cluster exported, and it stays; "+
	"give the file another name, or delete the object")

// upload looks at the key first, so that a conflict costs no transfer.
func (e *export) upload(ctx context.Context) (store.Object, error) {
	upload := store.Upload{Key: e.key, Data: e.data, SizeBytes: e.begun.File.SizeBytes, Confirm: e.confirm, Sent: e.task.addBytes,
		Metadata: map[string]string{exportIDName: identifier(e.begun.ExportID), attemptName: identifier(e.begun.Attempt)}}
	present, err := e.bucket.Head(ctx, e.task.Rank, e.key, "")
	if err == nil {
		isOwn := present.Metadata[exportIDName] == upload.Metadata[exportIDName]
		if isOwn {
			if isEqual, err := e.equals(ctx, present); err != nil || isEqual {
				return present, err
			}
		}
		upload.Replaces = present.ETag
		upload.Confirm, err = e.prepareOverwrite(ctx, present, isOwn)
	} else if store.Is(err, store.Missing) {
		err = nil
	}
	if err != nil {
		return present, err
	}
	object, err := e.bucket.Upload(ctx, e.task.Rank, upload)
	if !store.Is(err, store.Changed) && !store.Is(err, store.Missing) {
		return object, err
	}
	// The SDK repeats a request whose response was lost, and the second one fails on the first one's object.
	present, err = e.bucket.Head(ctx, e.task.Rank, e.key, "")
	switch {
	case store.Is(err, store.Missing):
		return present, fail(syscall.EIO, "the object or the upload was deleted during the export; export it again")
	case err != nil || present.Metadata[attemptName] == upload.Metadata[attemptName]:
		return present, err
	case present.Metadata[exportIDName] == upload.Metadata[exportIDName]:
		return present, fail(syscall.EAGAIN, "an earlier upload of the file has arrived late")
	}
	if isOwn, _ := e.isOwnExport(e.bucket, present); isOwn {
		return present, fail(syscall.EAGAIN, "the upload of an earlier file of that name has arrived late")
	}
	return present, errConflict
}

// overwriteRefused says why the key's object must stay.
type overwriteRefused struct{ error }

// prepareOverwrite returns the check for the moment before the new version becomes visible.
func (e *export) prepareOverwrite(ctx context.Context, present store.Object, hasOwnID bool) (confirm func() error, err error) {
	known := e.begun.File.Origin
	// As for a refresh, another version of the same bytes counts as the file's origin.
	isKnown := known.Bucket == e.bucket.Name && known.Key == e.key && known.ETag == present.ETag && known.SizeBytes == present.SizeBytes
	isOwn, err := e.isOwnExport(e.bucket, present)
	if err != nil {
		return nil, err
	}
	if present.ETag == "" || !isKnown && !hasOwnID && !isOwn {
		return nil, overwriteRefused{errConflict}
	}
	versioning, err := e.bucket.Versioning(ctx, e.task.Rank)
	if err != nil {
		return nil, err
	}
	if !versioning.IsEnabled { // Snapshots and backups may need the old version.
		return nil, overwriteRefused{fail(syscall.EEXIST, "the object exists, and the bucket has no versioning that would keep it; "+
			"enable versioning, or give the file another name")}
	}
	checkOthers, err := e.protectOthers(ctx, present, isOwn)
	return func() error {
		if err := checkOthers(); err != nil {
			return err
		}
		// A slow export must not overwrite that of the file which has taken its name.
		if !isKnown {
			if isThere, err := e.isAtKey(e.task.File.Inode, e.top, e.key); !isThere {
				return cmp.Or(err, error(syscall.ECANCELED))
			}
		}
		return e.confirm()
	}, err
}

// adoptInstead returns the refusal unless the object has the file's bytes already.
func (e *export) adoptInstead(ctx context.Context, object store.Object, refusal error) error {
	if isEqual, err := e.equals(ctx, object); store.Is(err, store.Unavailable) {
		return err
	} else if !isEqual || err != nil {
		return refusal
	}
	request := adoptionOf(e.bucket, object, e.begun.Attempt)
	request.IsEqual = true
	_, err := e.cluster.Call(e.task.File.Inode, protocol.Request{Adopt: request})
	if lacksRequest(err) {
		return refusal
	}
	return err
}

// equals compares the file with an object, such as the upload of an agent that died before the commit.
func (e *export) equals(ctx context.Context, object store.Object) (bool, error) {
	if object.SizeBytes != e.begun.File.SizeBytes {
		return false, nil
	}
	if isEqual, err := e.bucket.Equals(ctx, e.task.Rank, object, e.data); !isEqual || err != nil {
		return false, err
	}
	return true, e.confirm()
}
