package protocol

import (
	"io"
	"syscall"
)

// Cluster is the file system. All methods are thread-safe, wait while a server is down, and
// return errors that wrap a syscall.Errno.
type Cluster interface {
	Root() uint64
	// Call also returns the reply with an error.
	Call(inode uint64, request Request) (Reply, error)
	Open(inode uint64, writable bool) (OpenFile, error)
	// Restore stores small files of one MDT together, and returns an error or nil for each.
	Restore(objects []Downloaded) []error
	Stat(inode uint64) (Stat, error)
	Lookup(directory uint64, name string) (Stat, error)
	// Mkdir returns the subdirectory, and creates it with the owners and mode of `like` if need be.
	Mkdir(directory uint64, name string, like Stat) (uint64, error)
	// Rmdir removes the subdirectory if it is empty and has that inode number.
	Rmdir(directory uint64, name string, inode uint64) error
	// ReadDir returns the entries that follow the cookie, which is 0 at first, and none at the end.
	ReadDir(directory uint64, cookie *uint64) ([]DirEntry, error)
	// Folder returns the key that SetFolder has stored with the directory, or ENODATA.
	Folder(directory uint64) (string, error)
	SetFolder(directory uint64, key string) error
	// Path returns one path of the inode below the directory `top`.
	Path(inode, top uint64) (string, error)
	Space() (Space, error)
}

type OpenFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Sync() error
}

// Downloaded is a released file with all of its verified data.
type Downloaded struct {
	Inode  uint64
	Origin Origin
	Data   []byte
}

type DirEntry struct {
	Name        string
	IsDirectory bool
}

type Stat struct {
	Inode                         uint64
	Mode, UID, GID, Links, Copies uint32
}

func (s Stat) IsDirectory() bool { return s.Mode&syscall.S_IFMT == syscall.S_IFDIR }

// Space is that of all OSTs. Each copy of a file counts.
type Space struct{ TotalBytes, AvailableBytes int64 }

// BytesAbove returns how much must be freed to bring the usage down to that percentage.
func (s Space) BytesAbove(percent float64) int64 {
	return s.TotalBytes - s.AvailableBytes - int64(float64(s.TotalBytes)*percent/100)
}

// MDT returns the inode number that stands for an MDT in Call.
func MDT(index uint16) uint64 { return uint64(index) << 48 }

func MDTOf(inode uint64) uint16 { return uint16(inode >> 48) }

// FetchStatus returns the reply of MDT0, which has the links and the list of MDTs.
func FetchStatus(cluster Cluster) (Reply, error) { return cluster.Call(MDT(0), Request{Status: true}) }

// Error is an errno with a better text.
type Error struct {
	Errno   syscall.Errno
	Message string
}

func (e Error) Error() string { return e.Message }
func (e Error) Unwrap() error { return e.Errno }
