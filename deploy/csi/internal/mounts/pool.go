package mounts

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/client"
	"trainfs/deploy/csi/internal/locks"
	"trainfs/deploy/csi/internal/tfs"
)

const (
	keysPerGroupMax = 256
	sweepPeriod     = 30 * time.Second
)

// Starter starts a client, in this container or in the mounter's.
type Starter interface {
	Start(context.Context, client.Request) error
}

// Pool runs one client for each combination of source, options and key. Volumes share a client only
// if their key files are identical, so a pod gains no right by sharing. It is safe for concurrent use.
type Pool struct {
	directory string
	starter   Starter
	tool      tfs.Tool
	linger    time.Duration
	// groups is held while the clients of one source and set of options are started or removed. It is
	// not held while a volume is opened, which can hang for that volume alone.
	groups locks.Set
	wake   chan struct{}

	mutex    sync.Mutex
	users    map[Shared]int
	released map[Shared]time.Time
}

// NewPool adopts the clients that are in the directory. An unused client stays for at least linger.
func NewPool(directory string, starter Starter, tool tfs.Tool, linger time.Duration) (*Pool, error) {
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return nil, err
	}
	directory, err := filepath.EvalSymlinks(directory)
	if err != nil {
		return nil, err
	}
	return &Pool{
		directory: directory, starter: starter, tool: tool, linger: linger, wake: make(chan struct{}, 1),
		users: map[Shared]int{}, released: map[Shared]time.Time{},
	}, nil
}

// Acquire returns a running client. It stays until Release, and then for as long as it has bind
// mounts. secret is the content of a key file, or empty.
func (p *Pool) Acquire(ctx context.Context, source string, options []string, secret []byte) (Shared, error) {
	digest := sha256.Sum256([]byte(source + "\n" + strings.Join(options, ",")))
	group := fmt.Sprintf("%x", digest[:12])
	if err := p.groups.Lock(ctx, group); err != nil {
		return Shared{}, status.Errorf(codes.Unavailable, "the client for %s does not respond", source)
	}
	defer p.Sweep()
	defer p.groups.Unlock(group)
	shared, running, err := p.choose(group, secret)
	if err == nil && !running {
		err = p.start(ctx, shared, source, options, secret)
	}
	if err != nil {
		return Shared{}, err
	}
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.users[shared]++
	return shared, nil
}

// Release undoes Acquire.
func (p *Pool) Release(shared Shared) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.users[shared]--
	p.released[shared] = time.Now()
	p.Sweep()
}

// choose returns the running client with that key, or else an unused directory.
func (p *Pool) choose(group string, secret []byte) (shared Shared, running bool, err error) {
	all, err := p.list()
	if err != nil {
		return Shared{}, false, err
	}
	for _, shared := range all {
		if shared.group() != group || !shared.hasKey(secret) {
			continue
		}
		switch err := client.Probe(shared.MountPoint()); err {
		case nil:
			return shared, true, nil
		case unix.ENOTCONN, unix.ENOENT, unix.ENODATA, unix.EOPNOTSUPP: // Dead, or not mounted.
			return shared, false, shared.remove()
		default:
			return Shared{}, false, &fs.PathError{Op: "probe", Path: shared.MountPoint(), Err: err}
		}
	}
	for index := range keysPerGroupMax {
		shared := Shared{filepath.Join(p.directory, fmt.Sprintf("%s-%d", group, index))}
		if !slices.Contains(all, shared) {
			return shared, false, nil
		}
	}
	return Shared{}, false, status.Errorf(codes.ResourceExhausted,
		"this node already mounts the file system with %d different keys", keysPerGroupMax)
}

func (p *Pool) start(ctx context.Context, shared Shared, source string, options []string, secret []byte) error {
	if err := os.MkdirAll(shared.MountPoint(), 0o700); err != nil {
		return err
	}
	if len(secret) != 0 {
		if err := shared.installKey(ctx, p.tool, secret, func(tfs.Key) error { return nil }); err != nil {
			return err
		}
		options = append(slices.Clone(options), "key="+shared.KeyFile())
	}
	request := client.Request{Source: source, MountPoint: shared.MountPoint(), Options: options}
	if err := p.starter.Start(ctx, request); err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	if err := client.Probe(shared.MountPoint()); err != nil {
		return status.Errorf(codes.FailedPrecondition, "the client's mount is not visible here (%v); "+
			"%s must be a shared mount (mountPropagation: Bidirectional)", err, p.directory)
	}
	return nil
}

// Serving returns the client behind a bind mount. There is none if that client has been replaced.
func (p *Pool) Serving(bind *Mount) (shared Shared, found bool, err error) {
	table, err := ReadTable()
	for _, mount := range table {
		if directory := filepath.Dir(mount.Point); mount.device == bind.device && filepath.Dir(directory) == p.directory {
			return Shared{directory}, true, nil
		}
	}
	return Shared{}, false, err
}

// RotateKey gives a running client a later generation of its key. It refuses any other key, which
// would change the rights of all volumes that share the client.
func (p *Pool) RotateKey(ctx context.Context, shared Shared, secret []byte) error {
	if len(secret) == 0 || shared.hasKey(secret) {
		return nil
	}
	if err := p.groups.Lock(ctx, shared.group()); err != nil {
		return err
	}
	defer p.Sweep()
	defer p.groups.Unlock(shared.group())
	present, err := shared.Key()
	if err != nil {
		return err
	}
	return shared.installKey(ctx, p.tool, secret, func(key tfs.Key) error {
		if key.ID != present.ID || key.Path != present.Path || key.Generation < present.Generation {
			return errors.New("the Secret does not hold a rotation of the mount's key; recreate the pod to use it")
		}
		return nil
	})
}

// Sweep makes Run look for unused clients soon.
func (p *Pool) Sweep() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// Run removes unused clients and their keys, until the context ends.
func (p *Pool) Run(ctx context.Context) {
	for {
		all, err := p.list()
		if err != nil {
			slog.Warn("cannot list the clients", "error", err)
		}
		for _, shared := range all {
			p.removeIfUnused(shared)
		}
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		case <-time.After(sweepPeriod):
		}
	}
}

func (p *Pool) removeIfUnused(shared Shared) {
	if !p.groups.TryLock(shared.group()) {
		return // The holder calls Sweep.
	}
	if p.isUsed(shared) {
		p.groups.Unlock(shared.group())
		return
	}
	// The last unmount waits for dirty pages, so it can hang.
	go func() {
		err := shared.remove()
		p.groups.Unlock(shared.group())
		if err != nil {
			slog.Warn("cannot remove an unused client", "mount", shared.MountPoint(), "error", err)
			return
		}
		p.Sweep()
	}()
}

func (p *Pool) isUsed(shared Shared) bool {
	p.mutex.Lock()
	acquired := p.users[shared] > 0 || time.Since(p.released[shared]) < p.linger
	if !acquired {
		delete(p.users, shared)
		delete(p.released, shared)
	}
	p.mutex.Unlock()
	if acquired {
		return true
	}
	// The table is read second, because a caller binds before it releases.
	table, err := ReadTable()
	if err != nil {
		slog.Warn("cannot tell whether a client is in use", "error", err)
		return true
	}
	return table.hasBindsOf(shared)
}

func (p *Pool) list() ([]Shared, error) {
	entries, err := os.ReadDir(p.directory)
	var all []Shared
	for _, entry := range entries {
		all = append(all, Shared{filepath.Join(p.directory, entry.Name())})
	}
	return all, err
}
