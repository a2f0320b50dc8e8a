package tasks

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"sync"
	"syscall"

	"trainfs/bucket_agent/internal/protocol"
)

// unnamedFile takes the data of one restore. Its first use creates it. Thread-safe, but no read or
// write may follow close.
type unnamedFile struct {
	noReaders
	cluster protocol.Cluster
	task    *Task

	once    sync.Once // sets the next three
	inode   uint64
	file    protocol.OpenFile
	openErr error

	syncing sync.Mutex
	syncErr error // The library reports a lost write only once.
}

func (f *unnamedFile) open() error {
	f.once.Do(func() {
		reply, err := f.cluster.Call(f.task.File.Inode, protocol.Request{BeginFill: &f.task.File.Origin})
		if f.inode, f.openErr = reply.Fill, err; err != nil {
			return
		}
		f.file, f.openErr = f.cluster.Open(f.inode, true)
		if errors.Is(f.openErr, syscall.ENOENT) || errors.Is(f.openErr, syscall.ESTALE) { // A failover has come between the two.
			f.openErr = syscall.EAGAIN
		}
	})
	return f.openErr
}

func (f *unnamedFile) close() {
	f.once.Do(func() { f.openErr = os.ErrClosed }) // waits for open, or prevents it
	f.syncing.Lock()
	defer f.syncing.Unlock()
	f.syncErr = os.ErrClosed
	if f.file != nil {
		f.file.Close()
	}
}

func (f *unnamedFile) WriteAt(data []byte, offset int64) (int, error) {
	if err := f.open(); err != nil {
		return 0, err
	}
	count, err := f.file.WriteAt(data, offset)
	f.task.addBytes(int64(count))
	return count, err
}

func (f *unnamedFile) ReadAt(data []byte, offset int64) (int, error) {
	if err := f.open(); err != nil {
		return 0, err
	}
	return f.file.ReadAt(data, offset)
}

func (f *unnamedFile) sync() error {
	if err := f.open(); err != nil {
		return err
	}
	f.syncing.Lock()
	defer f.syncing.Unlock()
	if f.syncErr == nil {
		f.syncErr = f.file.Sync()
	}
	return f.syncErr
}

var filler = sync.OnceValue(func() []byte { return bytes.Repeat([]byte{0xff}, 2<<20) })

// claim writes the whole file, because fallocate reserves nothing, and a full OST still accepts overwrites.
func (f *unnamedFile) claim(ctx context.Context) error {
	if err := f.open(); err != nil {
		return err
	}
	for offset, size := int64(0), f.task.File.SizeBytes; offset < size; {
		count, err := f.file.WriteAt(filler()[:min(int64(len(filler())), size-offset)], offset)
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		offset += int64(count)
	}
	return f.sync()
}

func (f *unnamedFile) commit() error {
	if err := f.sync(); err != nil {
		return err
	}
	_, err := f.cluster.Call(f.task.File.Inode, protocol.Request{CommitFill: &protocol.CommitFill{Fill: f.inode, Origin: f.task.File.Origin}})
	return err
}
