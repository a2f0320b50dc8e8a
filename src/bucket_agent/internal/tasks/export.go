package tasks

import (
	"bytes"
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
	if origin := t.File.Origin; !t.File.Dirty && origin.ETag != "" && origin.Bucket == link.Bucket && origin.Key == key {
		r.reportDirectory(t, link.Directory, key)
		return nil
	}
	bucket := t.Settings.Buckets[link.Bucket]
	if bucket == nil {
		return lackOf(t, link.Bucket, status.Status)
	}
	if err := checkSource(bucket, link); err != nil {
		return err
	}
	e := &export{Runner: r, task: t, bucket: bucket, key: key}
	return described(bucket, key, e.run(ctx))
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

var errConflict = fail(syscall.EEXIST, "conflict: the bucket has a version of this object that the file did not come from, and it stays; "+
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
		upload.Replaces, err = present.ETag, e.mayReplace(ctx, present, isOwn)
	} else if store.Is(err, store.Missing) {
		err = nil
	}
	if err != nil {
		return store.Object{}, err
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
	return present, errConflict
}

// Snapshots and backups may need the old version.
func (e *export) mayReplace(ctx context.Context, present store.Object, isOwn bool) error {
	known := e.begun.File.Origin
	isKnown := known.Bucket == e.bucket.Name && known.Key == e.key && known.ETag == present.ETag &&
		(known.Version == "" || known.Version == present.Version)
	if present.ETag == "" || !isKnown && !isOwn {
		return errConflict
	}
	versioning, err := e.bucket.Versioning(ctx, e.task.Rank)
	if err == nil && !versioning.IsEnabled {
		return fail(syscall.EEXIST, "the object exists, and the bucket has no versioning that would keep it; "+
			"enable versioning, or give the file another name")
	}
	return err
}

var errDiffers = errors.New("the data differs")

// equals compares the file with an upload of an earlier attempt, whose agent died before the commit.
func (e *export) equals(ctx context.Context, object store.Object) (bool, error) {
	if object.SizeBytes != e.begun.File.SizeBytes {
		return false, nil
	}
	err := e.bucket.Download(ctx, e.task.Rank, object, func(theirs []byte, offset int64) error {
		ours := make([]byte, len(theirs))
		if count, err := e.data.ReadAt(ours, offset); count < len(ours) {
			return err
		}
		if !bytes.Equal(ours, theirs) {
			return errDiffers
		}
		return nil
	})
	if err == nil {
		return true, e.confirm()
	}
	if err == errDiffers {
		return false, nil
	}
	return false, err
}
