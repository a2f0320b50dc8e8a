package store

// Removes trees, whatever their users have done in them. tfs rm does most of the work, in pages at
// the MDS. A walk then handles what is left: protected entries, snapshots and very deep trees.

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"trainfs/deploy/csi/internal/tfs"
)

const (
	// treesName is the directory with the snapshots of its parent. Listings do not show it.
	treesName = ".snapshots"

	removersMax  = 16 // For each tree.
	namesPerRead = 1024
	// A pass can fail because a command or a pod is still adding entries.
	failedPassesMax = 3
	// The walk moves a directory with a longer path to the top. That limits the open descriptors, and
	// keeps paths short enough for tfs.
	pathBytesMax = 1024
	movedPrefix  = "deep."
)

type remover struct {
	ctx      context.Context
	tool     tfs.Tool
	top      *os.File // It takes the deep directories.
	slots    chan struct{}
	hasMoved atomic.Bool
}

func newRemover(ctx context.Context, tool tfs.Tool, top *os.File) *remover {
	return &remover{ctx: ctx, tool: tool, top: top, slots: make(chan struct{}, removersMax)}
}

// removeContents empties a directory, also of its snapshots.
func removeContents(ctx context.Context, tool tfs.Tool, directory *os.File) error {
	if _, err := unprotect(directory); err != nil {
		return err
	}
	if err := removeEntries(ctx, tool, directory, func(string) (bool, error) { return false, nil }); err != nil {
		return err
	}
	return newRemover(ctx, tool, directory).removeTrees(directory, 0)
}

// removeEntries removes the listed entries of a directory, unless they are to be kept. It reaches
// everything through descriptors, and follows no symbolic link.
func removeEntries(ctx context.Context, tool tfs.Tool, directory *os.File, keeps func(name string) (bool, error)) error {
	r := newRemover(ctx, tool, directory)
	for pass, failures := 0, 0; ; pass++ {
		err := eachName(directory, func(name string) error {
			if isKept, err := keeps(name); isKept || err != nil {
				return err
			}
			if pass == 0 && !strings.HasPrefix(name, movedPrefix) && errors.Is(unlink(directory, name), unix.ENOTEMPTY) {
				// The walk meets the same obstacles, and reports those that it cannot clear.
				if err := tool.RemoveTree(ctx, directory, name); err != nil {
					slog.Info("removing the rest of a tree entry by entry", "in", directory.Name(), "reason", err)
				}
			}
			if _, err := unprotect(directory); err != nil {
				return err
			}
			return r.remove(directory, name, 0)
		})
		if err != nil {
			failures++
		}
		if hasMoved := r.hasMoved.Swap(false); failures == failedPassesMax || (err == nil && !hasMoved) {
			return err
		}
	}
}

// eachName goes on after an error, and returns the first one.
func eachName(directory *os.File, visit func(name string) error) error {
	if _, err := directory.Seek(0, io.SeekStart); err != nil {
		return err
	}
	var first error
	for {
		names, err := directory.Readdirnames(namesPerRead)
		for _, name := range names {
			first = cmp.Or(first, visit(name))
		}
		if err == io.EOF {
			return first
		} else if err != nil {
			return cmp.Or(first, ignoreMissing(err))
		}
	}
}

// remove expects that no flag protects the parent.
func (r *remover) remove(parent *os.File, name string, pathBytes int) error {
	err := unlink(parent, name)
	if !errors.Is(err, unix.ENOTEMPTY) && !errors.Is(err, unix.EPERM) && !errors.Is(err, unix.EROFS) {
		return ignoreMissing(err)
	}
	var status unix.Stat_t
	if err := systemCall("stat", name, func() error {
		return unix.Fstatat(int(parent.Fd()), name, &status, unix.AT_SYMLINK_NOFOLLOW)
	}); err != nil {
		return ignoreMissing(err)
	}
	switch status.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		return ignoreMissing(r.removeDirectory(parent, name, pathBytes+1+len(name)))
	case unix.S_IFREG:
		return ignoreMissing(removeProtectedFile(parent, name, status.Nlink > 1))
	}
	return err
}

func removeProtectedFile(parent *os.File, name string, hasOtherNames bool) error {
	file, err := openAt(parent, name, os.O_RDONLY|unix.O_NONBLOCK)
	if err != nil {
		return err
	}
	defer file.Close()
	flags, err := unprotect(file)
	if err != nil {
		return err
	}
	err = unlink(parent, name)
	if hasOtherNames && isProtected(flags) {
		// Another name can be outside the volume.
		err = errors.Join(err, setFlags(file, flags))
	}
	return err
}

func (r *remover) removeDirectory(parent *os.File, name string, pathBytes int) error {
	directory, err := openAt(parent, name, os.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer directory.Close()
	if _, err = unprotect(directory); errors.Is(err, unix.EROFS) {
		if err = r.tool.RemoveSealedTree(r.ctx, parent, name); err == nil {
			return nil
		}
		if _, stillSealed := unprotect(directory); stillSealed != nil {
			return err
		}
	} else if err != nil {
		return err
	}
	if pathBytes > pathBytesMax && name != treesName {
		return r.moveToTop(parent, name)
	}
	if err := r.removeChildren(directory, pathBytes); err != nil {
		return err
	}
	if err := unlink(parent, name); !errors.Is(err, unix.ENOTEMPTY) {
		return err
	}
	if err := r.removeTrees(directory, pathBytes); err != nil {
		return err
	}
	return unlink(parent, name)
}

func (r *remover) removeTrees(directory *os.File, pathBytes int) error {
	if r.tool.RemoveSealedTree(r.ctx, directory, treesName) == nil {
		return nil
	}
	return r.remove(directory, treesName, pathBytes)
}

// Each removal waits for the MDS's log, so several at once are faster.
func (r *remover) removeChildren(directory *os.File, pathBytes int) error {
	var group sync.WaitGroup
	failure := make(chan error, 1)
	err := eachName(directory, func(name string) error {
		select {
		case r.slots <- struct{}{}:
		default:
			return r.remove(directory, name, pathBytes)
		}
		group.Go(func() {
			defer func() { <-r.slots }()
			if err := r.remove(directory, name, pathBytes); err != nil {
				select {
				case failure <- err:
				default:
				}
			}
		})
		return nil
	})
	group.Wait()
	close(failure)
	return cmp.Or(err, <-failure)
}

func (r *remover) moveToTop(parent *os.File, name string) error {
	// A directory that passes on its project takes no entry of another one.
	flags, err := flagsOf(r.top)
	if err == nil && flags&inheritanceFlag != 0 {
		err = setFlags(r.top, flags&^inheritanceFlag)
	}
	if err != nil {
		return err
	}
	r.hasMoved.Store(true)
	return renameAt(parent, name, r.top, movedPrefix+rand.Text())
}

func isProtected(flags uint32) bool { return flags&(immutableFlag|appendFlag) != 0 }

// unprotect returns the flags that the file had. It fails with EROFS for a part of a snapshot.
func unprotect(file *os.File) (uint32, error) {
	flags, err := flagsOf(file)
	if err != nil || !isProtected(flags) {
		return flags, err
	}
	return flags, setFlags(file, flags&^(immutableFlag|appendFlag))
}
