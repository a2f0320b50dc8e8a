// Package client runs trainfs-client processes.
package client

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"trainfs/deploy/csi/internal/tfs"
)

const (
	pollInterval = 10 * time.Millisecond
	logLineMax   = 4096
	lastLinesMax = 5
)

// Request describes a mount.
type Request struct {
	Source     string   `json:"source"`
	MountPoint string   `json:"mountPoint"`
	Options    []string `json:"options"`
}

// Probe returns nil if a client serves the path, and ENOTCONN if its client has exited. The client
// answers this without a server.
func Probe(path string) error {
	_, err := unix.Getxattr(path, "system.trainfs.features", nil)
	if err == unix.ECONNABORTED {
		return unix.ENOTCONN
	}
	return err
}

// Launcher runs clients, and copies their logs into the log of this process. It is safe for
// concurrent use.
type Launcher struct {
	Program string
	// Home is nil if the clients end with this process. A client in a home sees only the parent of its
	// mount point and the home's directories, so its key file must be in one of those.
	Home *Home

	mutex   sync.Mutex
	running map[*process]struct{}
}

type process struct {
	command *exec.Cmd   // The client, or Detach. It is nil for the client of an earlier mounter.
	verdict verdictPipe // Nil without a home.
	exited  chan struct{}
	// Read it only after exited is closed.
	lastLines []string
}

// Start returns when the mount is ready. If the context ends first, it stops the client.
func (l *Launcher) Start(ctx context.Context, request Request) error {
	child, err := l.spawn(request)
	if err != nil {
		return fmt.Errorf("cannot run %s: %w", l.Program, err)
	}
	keep := context.AfterFunc(ctx, child.terminate)
	defer keep()
	for {
		if Probe(request.MountPoint) == nil && keep() && child.confirm() {
			return nil
		}
		select {
		case <-child.exited:
			return fmt.Errorf("cannot mount %s: %s (%v)", request.Source, strings.Join(child.lastLines, "; "),
				child.command.ProcessState)
		case <-time.After(pollInterval):
		}
	}
}

// Adopt follows the logs of the clients that earlier mounters have left in the home, and returns
// their mount points.
func (l *Launcher) Adopt() ([]string, error) {
	logs, err := l.Home.logs()
	var mountPoints []string
	for _, log := range logs {
		l.follow(&process{}, log)
		mountPoints = append(mountPoints, log.mountPoint)
	}
	return mountPoints, err
}

// Stop leaves the clients in a home running. Without a home, it unmounts all mounts, and waits
// until their clients have written back their data.
func (l *Launcher) Stop() {
	if l.Home != nil {
		l.Home.RemoveIfEmpty()
		return
	}
	var children []*process
	l.mutex.Lock()
	for child := range l.running {
		child.terminate()
		children = append(children, child)
	}
	l.mutex.Unlock()
	for _, child := range children {
		<-child.exited
	}
}

func (l *Launcher) spawn(request Request) (*process, error) {
	arguments := []string{l.Program, "-f"}
	for _, option := range request.Options {
		arguments = append(arguments, "-o", option)
	}
	arguments = append(arguments, request.Source, request.MountPoint)
	log, logInput, err := l.newLog(request.MountPoint)
	if err != nil {
		return nil, err
	}
	defer logInput.Close()
	child := &process{}
	if l.Home != nil {
		child.command, child.verdict, err = l.Home.command([]string{filepath.Dir(request.MountPoint)}, arguments...)
	} else {
		child.command = exec.Command(arguments[0], arguments[1:]...)
		child.command.Env = tfs.Environment()
	}
	if err == nil {
		child.command.Stdout, child.command.Stderr = logInput, logInput
		err = child.command.Start()
	}
	if err != nil {
		log.remove()
		return nil, err
	}
	l.follow(child, log)
	return child, nil
}

func (l *Launcher) newLog(mountPoint string) (clientLog, *os.File, error) {
	if l.Home != nil {
		return l.Home.newLog(mountPoint)
	}
	output, input, err := os.Pipe()
	return clientLog{File: output, mountPoint: mountPoint}, input, err
}

// follow lists the client as running until it exits.
func (l *Launcher) follow(child *process, log clientLog) {
	child.exited = make(chan struct{})
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.running == nil {
		l.running = map[*process]struct{}{}
	}
	l.running[child] = struct{}{}
	go func() {
		var waiting sync.WaitGroup
		var err error
		if child.command != nil {
			waiting.Go(func() { err = child.command.Wait() }) // Detach exits long before the client.
		}
		child.copyLog(log)
		log.remove()
		waiting.Wait()
		slog.Info("client exited", "mount", log.mountPoint, "error", err)
		close(child.exited)
		l.mutex.Lock()
		defer l.mutex.Unlock()
		delete(l.running, child)
	}()
}

// confirm lets a client in a home outlive this process. It fails if the client has exited.
func (p *process) confirm() bool {
	if p.verdict == nil {
		return true
	}
	_, err := p.verdict.Write([]byte{1})
	return err == nil
}

func (p *process) terminate() {
	// Both fail only if the client has exited.
	if p.verdict != nil {
		_ = p.verdict.Close()
	} else {
		_ = p.command.Process.Signal(syscall.SIGTERM)
	}
}

// copyLog returns when the client and its helper processes have exited. It splits long lines.
func (p *process) copyLog(log clientLog) {
	reader := bufio.NewReaderSize(log, logLineMax)
	for {
		line, _, err := reader.ReadLine()
		if err != nil {
			return
		}
		slog.Info("client", "mount", log.mountPoint, "line", string(line))
		p.lastLines = append(p.lastLines, string(line))
		p.lastLines = p.lastLines[max(0, len(p.lastLines)-lastLinesMax):]
	}
}
