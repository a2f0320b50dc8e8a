// Package library implements protocol.Cluster with libtrainfs. It is the only package that uses
// cgo. ../../build names the library to the linker.
package library

/*
#cgo CFLAGS: -I${SRCDIR}/../../../../include -I${SRCDIR}/../../../library/agent
#include <stdlib.h>
#include "trainfs_agent.h"
extern void libraryLogs(int level, char* message);
*/
import "C"

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"runtime"
	"syscall"
	"unsafe"

	"trainfs/bucket_agent/internal/logs"
	"trainfs/bucket_agent/internal/protocol"
)

const (
	syslogWarning  = 4
	pathBytesMax   = 4096
	entriesPerRead = 1024
)

type Volume struct {
	handle *C.trainfs_volume
	root   uint64
}

func check[T C.int | C.int64_t](result T) error {
	if result < 0 {
		return syscall.Errno(-result)
	}
	return nil
}

// text returns a C string in Go's memory. The library keeps no pointer beyond a call.
func text(s string) *C.char { return (*C.char)(unsafe.Pointer(&append([]byte(s), 0)[0])) }

//export libraryLogs
func libraryLogs(_ C.int, message *C.char) { logs.Warning("%s", C.GoString(message)) }

func Version() string { return C.GoString(C.trainfs_version()) }

// Shutdown ends the session, which returns the agent's tasks and discards its unnamed files.
func Shutdown() { C.trainfs_shutdown() }

func Connect(source, options string) (*Volume, error) {
	runtime.LockOSThread() // for trainfs_last_error()
	defer runtime.UnlockOSThread()
	C.trainfs_set_log_handler((*[0]byte)(C.libraryLogs), syslogWarning)
	var handle *C.trainfs_volume
	if result := C.trainfs_connect(text(source), text(options), &handle); result < 0 {
		return nil, protocol.Error{Errno: syscall.Errno(-result), Message: C.GoString(C.trainfs_last_error())}
	}
	C.trainfs_umask(handle, 0)
	var root C.struct_trainfs_stat
	if err := check(C.trainfs_stat(handle, nil, text("/"), 0, &root)); err != nil {
		C.trainfs_disconnect(handle)
		return nil, err
	}
	return &Volume{handle, uint64(root.inode)}, nil
}

func (v *Volume) Root() uint64 { return v.root }

func (v *Volume) Call(inode uint64, request protocol.Request) (reply protocol.Reply, err error) {
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(request); err != nil {
		return reply, err
	}
	encoded.WriteByte(0)
	var answer *C.char
	result := C.trainfs_agent_call(v.handle, C.uint64_t(inode), (*C.char)(unsafe.Pointer(&encoded.Bytes()[0])), &answer)
	if answer != nil {
		defer C.trainfs_agent_free(answer)
		if err := json.Unmarshal([]byte(C.GoString(answer)), &reply); err != nil {
			return reply, fmt.Errorf("malformed reply from libtrainfs: %w", err)
		}
	}
	if result < 0 && reply.Message != "" {
		return reply, protocol.Error{Errno: syscall.Errno(-result), Message: reply.Message}
	}
	return reply, check(result)
}

func (v *Volume) Restore(objects []protocol.Downloaded) []error {
	var pinner runtime.Pinner
	defer pinner.Unpin()
	pinned := func(s string) *C.char {
		pointer := text(s)
		pinner.Pin(pointer)
		return pointer
	}
	list := make([]C.struct_trainfs_agent_object, len(objects))
	for i, each := range objects {
		data := unsafe.Pointer(unsafe.SliceData(each.Data))
		pinner.Pin(data)
		list[i] = C.struct_trainfs_agent_object{inode: C.uint64_t(each.Inode), bucket: pinned(each.Origin.Bucket), key: pinned(each.Origin.Key),
			version: pinned(each.Origin.Version), etag: pinned(each.Origin.ETag), data: data, size: C.size_t(len(each.Data))}
	}
	err := check(C.trainfs_agent_restore(v.handle, unsafe.SliceData(list), C.size_t(len(list))))
	outcomes := make([]error, len(list))
	for i := range list {
		outcomes[i] = cmp.Or(err, check(-list[i].error))
	}
	return outcomes
}

func converted(stat *C.struct_trainfs_stat, result C.int) (protocol.Stat, error) {
	return protocol.Stat{Inode: uint64(stat.inode), Mode: uint32(stat.mode), UID: uint32(stat.uid),
		GID: uint32(stat.gid), Links: uint32(stat.links), Copies: uint32(stat.copies)}, check(result)
}

func (v *Volume) Stat(inode uint64) (protocol.Stat, error) {
	var stat C.struct_trainfs_stat
	return converted(&stat, C.trainfs_agent_stat(v.handle, C.uint64_t(inode), &stat))
}

func (v *Volume) Lookup(directory uint64, name string) (protocol.Stat, error) {
	var stat C.struct_trainfs_stat
	return converted(&stat, C.trainfs_agent_lookup(v.handle, C.uint64_t(directory), text(name), &stat))
}

func (v *Volume) Mkdir(directory uint64, name string, like protocol.Stat) (uint64, error) {
	var inode C.uint64_t
	err := check(C.trainfs_agent_mkdir(v.handle, C.uint64_t(directory), text(name), C.uint32_t(like.UID),
		C.uint32_t(like.GID), C.uint32_t(like.Mode&0o7777), &inode))
	return uint64(inode), err
}

func (v *Volume) Rmdir(directory uint64, name string, inode uint64) error {
	return check(C.trainfs_agent_rmdir(v.handle, C.uint64_t(directory), text(name), C.uint64_t(inode)))
}

func (v *Volume) ReadDir(directory uint64, cookie *uint64) ([]protocol.DirEntry, error) {
	buffer := make([]C.struct_trainfs_dirent, entriesPerRead)
	count := C.trainfs_agent_readdir(v.handle, C.uint64_t(directory), (*C.uint64_t)(cookie), &buffer[0], entriesPerRead)
	entries := make([]protocol.DirEntry, max(count, 0))
	for i := range entries {
		entries[i] = protocol.DirEntry{Name: C.GoString(&buffer[i].name[0]), IsDirectory: buffer[i].stat.mode == syscall.S_IFDIR}
	}
	return entries, check(count)
}

func (v *Volume) Folder(directory uint64) (string, error) {
	buffer := make([]byte, pathBytesMax)
	length := C.trainfs_agent_get_folder(v.handle, C.uint64_t(directory), (*C.char)(unsafe.Pointer(&buffer[0])), pathBytesMax)
	return string(buffer[:max(length, 0)]), check(length)
}

func (v *Volume) SetFolder(directory uint64, key string) error {
	return check(C.trainfs_agent_set_folder(v.handle, C.uint64_t(directory), text(key)))
}

func (v *Volume) Path(inode, top uint64) (string, error) {
	buffer := make([]byte, pathBytesMax)
	length := C.trainfs_agent_path(v.handle, C.uint64_t(inode), C.uint64_t(top), (*C.char)(unsafe.Pointer(&buffer[0])), pathBytesMax)
	return string(buffer[:max(length, 0)]), check(length)
}

func (v *Volume) Space() (protocol.Space, error) {
	var space C.struct_trainfs_statfs
	err := check(C.trainfs_statfs(v.handle, text("/"), &space))
	return protocol.Space{TotalBytes: int64(space.total_bytes), AvailableBytes: int64(space.available_bytes)}, err
}

type file struct{ handle *C.trainfs_file }

func (v *Volume) Open(inode uint64, writable bool) (protocol.OpenFile, error) {
	flags := C.int(syscall.O_RDONLY)
	if writable {
		flags = syscall.O_RDWR
	}
	var handle *C.trainfs_file
	if err := check(C.trainfs_agent_open(v.handle, C.uint64_t(inode), flags, &handle)); err != nil {
		return nil, err
	}
	return file{handle}, nil
}

func (f file) ReadAt(data []byte, offset int64) (int, error) {
	if len(data) == 0 {
		return 0, nil
	}
	count := C.trainfs_pread(f.handle, unsafe.Pointer(&data[0]), C.size_t(len(data)), C.uint64_t(offset))
	if count >= 0 && int(count) < len(data) {
		return int(count), io.EOF
	}
	return int(max(count, 0)), check(count)
}

// A short count means that the rest has failed. The next call returns that error.
func (f file) WriteAt(data []byte, offset int64) (int, error) {
	for done := 0; done < len(data); {
		count := C.trainfs_pwrite(f.handle, unsafe.Pointer(&data[done]), C.size_t(len(data)-done), C.uint64_t(offset+int64(done)))
		if count == 0 {
			return done, syscall.EIO
		}
		if err := check(count); err != nil {
			return done, err
		}
		done += int(count)
	}
	return len(data), nil
}

func (f file) Sync() error  { return check(C.trainfs_fsync(f.handle)) }
func (f file) Close() error { return check(C.trainfs_close(f.handle)) }
