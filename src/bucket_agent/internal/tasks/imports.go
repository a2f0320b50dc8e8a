package tasks

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"

	"trainfs/bucket_agent/internal/keys"
	"trainfs/bucket_agent/internal/protocol"
	"trainfs/bucket_agent/internal/store"
)

const (
	parallelImports = 8
	importRoundsMax = 8 // An entry needs one to find its MDT, one to replace a file, and one for each race.
)

const exportOverwritten = "the exported object was overwritten, and the file may be the last copy, so it stays; rename it to get the new version"

// isLocal says whether an error concerns only one name or directory, so that the refresh can go on.
func isLocal(err error) bool {
	errno, _ := errors.AsType[syscall.Errno](err)
	return slices.Contains([]syscall.Errno{syscall.ENOENT, syscall.ESTALE, syscall.EPERM, syscall.EACCES, syscall.EROFS, syscall.EEXIST,
		syscall.EINVAL, syscall.ENAMETOOLONG, syscall.EMLINK, syscall.EBUSY, syscall.EAGAIN}, errno)
}

func (f *refresh) importBatch(ctx context.Context, b batch) error {
	if err := f.mayGoOn(ctx); err != nil {
		return err
	}
	directory, err := b.directory()
	if err == nil {
		err = f.importEntries(ctx, directory, b.entries)
	}
	if len(b.entries) == 0 {
		path, _ := keys.ToPath(b.key)
		b.entries = []entry{{store.Object{Key: b.key}, path}}
	}
	if err == syscall.EDQUOT { // from the directory's creation
		return f.postpone(b.entries...)
	}
	if !errors.Is(err, syscall.ENOTDIR) && !isLocal(err) {
		return described(f.bucket, b.key, err)
	}
	for _, each := range b.entries {
		if errors.Is(err, syscall.ENOTDIR) {
			f.skip(each.Key, "a part of its path is a file or a symbolic link")
		} else {
			f.conflict(each.Key, "its directory cannot be created or changed: "+err.Error())
		}
	}
	return nil
}

// pending is an entry that has no final outcome yet.
type pending struct {
	protocol.Import
	listed    entry
	mdt       int // -1: that of the directory
	needsHead bool
	isDropped bool
}

func (f *refresh) importEntries(ctx context.Context, directory uint64, entries []entry) error {
	var open []*pending
	for _, each := range entries {
		// Some servers list some objects without an ETag.
		open = append(open, &pending{listed: each, mdt: -1, needsHead: each.ETag == "",
			Import: protocol.Import{Name: each.path.Name, Origin: originOf(f.bucket, each.Object), MtimeSeconds: max(each.Modified.Unix(), 0)}})
	}
	for round := 0; len(open) > 0 && round < importRoundsMax; round++ {
		group, headCtx := errgroup.WithContext(ctx)
		group.SetLimit(parallelHeads)
		for _, each := range open {
			if each.needsHead {
				group.Go(func() error { return f.lookAgain(headCtx, directory, each) })
			}
		}
		if err := group.Wait(); err != nil {
			return err
		}
		byMDT := map[int][]*pending{}
		for _, each := range open {
			if !each.isDropped {
				byMDT[each.mdt] = append(byMDT[each.mdt], each)
			}
		}
		open = nil
		for mdt, some := range byMDT {
			again, err := f.importAt(ctx, directory, mdt, some)
			if err != nil {
				return err
			}
			open = append(open, again...)
		}
	}
	for _, each := range open {
		f.conflict(each.Origin.Key, "the name keeps changing")
	}
	return nil
}

// lookAgain takes the object's current version. The listed one may be older than a file that was exported since.
func (f *refresh) lookAgain(ctx context.Context, directory uint64, each *pending) error {
	each.needsHead = false
	object, err := f.head(ctx, each.Origin.Key)
	if store.Is(err, store.Denied) || err == nil && object.ETag == "" {
		f.conflict(each.Origin.Key, "the agent may not read the object, or it has no ETag")
	} else if err != nil && !store.Is(err, store.Missing) {
		return err
	}
	each.isDropped = object.ETag == ""
	each.Origin, each.MtimeSeconds = originOf(f.bucket, object), max(object.Modified.Unix(), 0)
	if each.isDropped {
		return nil
	}
	_, file, err := f.fileAt(directory, each.Name)
	if err != nil {
		return err
	}
	each.isDropped = file.Origin == each.Origin
	if file.Origin.Key == object.Key && file.Origin.ETag != object.ETag {
		reason, err := f.reasonToKeep(file, object)
		if err != nil {
			return err
		}
		if each.isDropped = reason != ""; each.isDropped {
			f.conflictUnlessCurrent(ctx, file, reason)
		}
	}
	if !f.versioning.HasIDs { // The agent may not list versions, and so perhaps not read them. An exported file has one nevertheless.
		each.Origin.Version = ""
	}
	return nil
}

// reasonToKeep says why an object with other data must not replace the file, or nothing.
func (f *refresh) reasonToKeep(file protocol.File, object store.Object) (string, error) {
	if file.IsKept() {
		return exportOverwritten, nil
	}
	if isOwn, err := f.isOwnExport(f.bucket, object); !isOwn {
		return "", err
	}
	return "the file is older than the version that was exported from here, and stays; export it, or remove it", nil
}

// An export may have ended since the agent looked at the object.
func (f *refresh) conflictUnlessCurrent(ctx context.Context, file protocol.File, reason string) {
	if object, _ := f.head(ctx, file.Origin.Key); originOf(f.bucket, object) != file.Origin {
		f.conflict(file.Origin.Key, reason)
	}
}

// fileAt returns an empty File if no regular file has that name, and an empty Stat if nothing has it.
func (f *refresh) fileAt(directory uint64, name string) (protocol.Stat, protocol.File, error) {
	var state protocol.Reply
	found, err := f.cluster.Lookup(directory, name)
	if err == nil && found.Mode&syscall.S_IFMT == syscall.S_IFREG {
		state, err = f.cluster.Call(found.Inode, protocol.Request{State: true})
	}
	if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ESTALE) || errors.Is(err, syscall.ENODATA) {
		err = nil
	}
	return found, state.File, err
}

// importAt returns the entries that need another round.
func (f *refresh) importAt(ctx context.Context, directory uint64, mdt int, entries []*pending) (again []*pending, err error) {
	request := protocol.ImportFiles{UID: f.top.UID, GID: f.top.GID, Mode: f.top.Mode & 0o666}
	if f.top.Mode&syscall.S_ISVTX != 0 { // Such a directory lets others add files, but not change its owner's.
		request.Mode &^= 0o022
	}
	if mdt >= 0 {
		request.MDT = new(uint16(mdt))
	}
	for _, each := range entries {
		request.Entries = append(request.Entries, each.Import)
	}
	reply, err := f.cluster.Call(directory, protocol.Request{ImportFiles: &request})
	if err != nil {
		return nil, err
	}
	if len(reply.Outcomes) != len(entries) {
		return nil, errors.New("malformed reply from the MDS")
	}
	var taken errgroup.Group
	taken.SetLimit(parallelHeads)
	defer taken.Wait()
	for i, outcome := range reply.Outcomes {
		each, errno := entries[i], syscall.Errno(outcome.Error)
		switch {
		case outcome.Kind == "unchanged":
			f.unchanged.Add(1)
		case outcome.Kind == "created":
			f.task.update(func(p *protocol.Progress) { p.Created++ })
		case outcome.Kind == "replaced":
			f.task.update(func(p *protocol.Progress) { p.Replaced++ })
		case outcome.Kind == "conflict":
			taken.Go(func() error { f.resolveTaken(ctx, directory, each); return nil })
		case outcome.Kind == "elsewhere":
			each.mdt = int(outcome.MDT)
			again = append(again, each)
		case outcome.Kind == "differs" || errno == syscall.EAGAIN:
			each.needsHead, each.MayReplace, each.Replaces = true, outcome.Present != "", outcome.Present
			again = append(again, each)
		case errno == syscall.EDQUOT:
			if err := f.postpone(each.listed); err != nil {
				return nil, err
			}
		case isLocal(errno):
			f.conflict(each.Origin.Key, "the file cannot be created: "+errno.Error())
		default:
			return nil, errno
		}
	}
	return again, nil
}

// resolveTaken adopts or reports what has the name of an object. The MDT of a name does not know the origin of a
// file on another MDT, as after a migration of the directory.
func (f *refresh) resolveTaken(ctx context.Context, directory uint64, each *pending) {
	key := each.Origin.Key
	found, file, err := f.fileAt(directory, each.Name)
	isSettled := file.Origin == each.Origin
	if err == nil && !isSettled && file.Inode != 0 && file.SizeBytes == each.Origin.SizeBytes {
		isSettled, err = f.adopt(ctx, f.task, f.bucket, file, key)
	}
	isOfKey := file.Origin.Bucket == f.bucket.Name && file.Origin.Key == key
	switch {
	case err != nil:
		f.conflict(key, "the file cannot be compared with the object, and stays: "+err.Error())
	case isSettled:
	case found.IsDirectory():
		f.skip(key, "a directory has that name")
	case isOfKey && file.IsKept():
		f.conflictUnlessCurrent(ctx, file, exportOverwritten)
	case isOfKey && !file.Dirty:
		f.conflict(key, "the object has changed, but the file is open for writing, or its name is on another MDT; "+
			"remove the file, and refresh again")
	default:
		f.conflict(key, "the file has changed here, is open for writing, or did not come from this object; it stays")
	}
}
