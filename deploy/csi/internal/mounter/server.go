// Package mounter keeps the clients of a node out of the node plugin's container. All processes of
// a container die with it, so a client in there would end with every restart of the plugin.
//
// Where it can, the mounter also keeps the clients out of its own container; see client.Home.
//
// The mounter runs in a pod that Kubernetes does not replace on an upgrade. It therefore does as
// little as possible, and later plugins must keep working with this protocol, which is HTTP on a
// Unix socket that only root can reach:
//
//	POST /v1/mount    start a client; the body is a client.Request
//	GET  /v1/program  the SHA-256 digest of the client program, in hexadecimal
//	PUT  /v1/program  replace the client program with the body
//	POST /v1/restart  hand the mounts that run an earlier program to the present one
package mounter

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"trainfs/deploy/csi/internal/client"
	"trainfs/deploy/csi/internal/locks"
	"trainfs/deploy/csi/internal/tfs"
)

const (
	requestBytesMax = 64 << 10
	programBytesMax = 512 << 20
	trialTimeout    = time.Minute
)

// Server is the mounter. It is safe for concurrent use.
type Server struct {
	launcher       client.Launcher
	tool           tfs.Tool
	cacheDirectory string
	mountPoints    locks.Set // Held while a client starts or restarts.
	installing     sync.Mutex

	mutex   sync.Mutex
	digest  string            // Of the installed program.
	started map[string]string // The digest of the program that serves each mount point, if known.
}

// NewServer copies the client program into programDirectory, where a later one can replace it.
// cacheDirectory is empty if the node has no disk cache.
func NewServer(clientProgram, programDirectory, cacheDirectory string, tool tfs.Tool) (*Server, error) {
	server := &Server{
		launcher:       client.Launcher{Program: filepath.Join(programDirectory, "trainfs-client")},
		tool:           tool,
		cacheDirectory: cacheDirectory,
		started:        map[string]string{},
	}
	if err := os.MkdirAll(programDirectory, 0o700); err != nil {
		return nil, err
	}
	program, err := os.ReadFile(clientProgram)
	if err != nil {
		return nil, err
	}
	return server, server.install(program)
}

// UseHome makes new clients outlive the mounter, and adopts those of earlier mounters. Call it before
// Handler. After client.ErrNoHome, the clients run in the mounter's container.
func (s *Server) UseHome(root, cgroup string, cpuWeight uint) (err error) {
	home := &client.Home{Root: root, Cgroup: cgroup}
	if s.cacheDirectory != "" {
		home.Directories = []string{s.cacheDirectory}
	}
	defer func() {
		if err != nil {
			s.launcher.Home = nil
			home.RemoveIfEmpty()
		}
	}()
	if err := home.Open(cpuWeight); err != nil {
		return err
	}
	// The node plugin may have installed a later program than this image's, and a client that crashes
	// must not go back.
	if program, err := os.ReadFile(filepath.Join(root, s.launcher.Program)); err == nil && digestOf(program) != s.installedDigest() {
		if err := s.install(program); err != nil {
			slog.Warn("using the client program of this image, and not that of the previous mounter", "error", err)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), trialTimeout)
	defer cancel()
	if err := home.Install(ctx, s.launcher.Program, s.launcher.Program); err != nil {
		return err
	}
	if err := home.Try(ctx, s.launcher.Program); err != nil {
		return err
	}
	s.launcher.Home = home
	mountPoints, err := s.launcher.Adopt()
	for _, mountPoint := range mountPoints {
		s.noteStarted(mountPoint, "") // The restart also gives the client this image's libraries.
	}
	return err
}

// Stop unmounts everything that cannot outlive the mounter.
func (s *Server) Stop() { s.launcher.Stop() }

// Handler serves the protocol.
func (s *Server) Handler() http.Handler {
	routes := http.NewServeMux()
	route := func(pattern string, bodyBytesMax int64, handle func(context.Context, []byte) (string, error)) {
		routes.HandleFunc(pattern, func(writer http.ResponseWriter, request *http.Request) {
			var reply string
			body, err := io.ReadAll(http.MaxBytesReader(writer, request.Body, bodyBytesMax))
			if err == nil {
				reply, err = handle(request.Context(), body)
			}
			if err != nil {
				http.Error(writer, err.Error(), http.StatusInternalServerError)
				return
			}
			fmt.Fprint(writer, reply)
		})
	}
	route("POST /v1/mount", requestBytesMax, func(ctx context.Context, body []byte) (string, error) {
		return "", s.mount(ctx, body)
	})
	route("GET /v1/program", 0, func(context.Context, []byte) (string, error) {
		return s.installedDigest(), nil
	})
	route("PUT /v1/program", programBytesMax, func(_ context.Context, body []byte) (string, error) {
		return "", s.install(body)
	})
	route("POST /v1/restart", 0, func(ctx context.Context, _ []byte) (string, error) {
		// A handover goes on if the plugin is killed.
		return "", s.restart(context.WithoutCancel(ctx))
	})
	return routes
}

func (s *Server) mount(ctx context.Context, body []byte) error {
	var request client.Request
	if err := json.Unmarshal(body, &request); err != nil {
		return err
	}
	if err := s.addCacheDirectory(&request); err != nil {
		return err
	}
	if err := s.mountPoints.Lock(ctx, request.MountPoint); err != nil {
		return err
	}
	defer s.mountPoints.Unlock(request.MountPoint)
	if client.Probe(request.MountPoint) == nil {
		return nil // A plugin was killed before it got the reply.
	}
	digest := s.installedDigest()
	if err := s.launcher.Start(ctx, request); err != nil {
		return err
	}
	s.noteStarted(request.MountPoint, digest)
	return nil
}

// Each client needs a cache directory of its own. The name of its mount is the same after a reboot.
func (s *Server) addCacheDirectory(request *client.Request) error {
	if !slices.ContainsFunc(request.Options, func(option string) bool { return strings.HasPrefix(option, "cache_size=") }) {
		return nil
	}
	if s.cacheDirectory == "" {
		return errors.New("mount option cache_size needs a disk cache; set mounter.cacheDirectory in the chart")
	}
	if err := os.MkdirAll(s.cacheDirectory, 0o700); err != nil {
		return err
	}
	name := filepath.Base(filepath.Dir(request.MountPoint))
	request.Options = append(request.Options, "cache_dir="+filepath.Join(s.cacheDirectory, name))
	return nil
}

// install replaces the client program, unless the new one does not run with this image's libraries.
func (s *Server) install(program []byte) error {
	s.installing.Lock()
	defer s.installing.Unlock()
	candidate := s.launcher.Program + ".new"
	defer os.Remove(candidate)
	if err := client.WriteProgram(candidate, program); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), trialTimeout)
	defer cancel()
	trial := exec.CommandContext(ctx, candidate, "--version")
	trial.Env = append(tfs.Environment(), "LD_BIND_NOW=1")
	output, err := trial.CombinedOutput()
	version := strings.TrimSpace(string(output))
	if err != nil {
		return fmt.Errorf("the client program does not run in the mounter's image (%w: %s); "+
			"replace the mounter pod of this node, as docs/operators/kubernetes.md describes", err, version)
	}
	if home := s.launcher.Home; home != nil {
		if err := home.Install(ctx, candidate, s.launcher.Program); err != nil {
			return err
		}
	}
	if err := os.Rename(candidate, s.launcher.Program); err != nil {
		return err
	}
	slog.Info("installed the client program", "version", version)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.digest = digestOf(program)
	return nil
}

// restart handles the mounts in parallel, so that a hung one does not delay the others.
func (s *Server) restart(ctx context.Context) error {
	s.mutex.Lock()
	digest, started := s.digest, maps.Clone(s.started)
	s.mutex.Unlock()
	results := make(chan error, len(started))
	var group sync.WaitGroup
	for mountPoint, running := range started {
		if running != digest && s.mountPoints.TryLock(mountPoint) {
			group.Go(func() {
				defer s.mountPoints.Unlock(mountPoint)
				results <- s.restartOne(ctx, mountPoint, digest)
			})
		}
	}
	group.Wait()
	close(results)
	var failures error
	for err := range results {
		failures = errors.Join(failures, err)
	}
	return failures
}

func (s *Server) restartOne(ctx context.Context, mountPoint, digest string) error {
	if client.Probe(mountPoint) != nil {
		s.mutex.Lock()
		defer s.mutex.Unlock()
		delete(s.started, mountPoint)
		return nil
	}
	if err := s.tool.RestartClient(ctx, mountPoint); err != nil {
		return err
	}
	slog.Info("handed the mount to the new client program", "mount", mountPoint)
	s.noteStarted(mountPoint, digest)
	return nil
}

func (s *Server) noteStarted(mountPoint, digest string) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.started[mountPoint] = digest
}

func (s *Server) installedDigest() string {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.digest
}

func digestOf(program []byte) string { return fmt.Sprintf("%x", sha256.Sum256(program)) }
