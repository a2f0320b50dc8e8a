package mounter

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"trainfs/deploy/csi/internal/client"
)

const (
	replyBytesMax  = 64 << 10
	upgradeTimeout = 5 * time.Minute
	upgradePeriod  = time.Minute
	// The mounter often starts a moment after the node plugin.
	firstRetryDelay = 2 * time.Second
)

// Remote is the node plugin's side of the protocol. It is safe for concurrent use.
type Remote struct{ http http.Client }

// NewRemote does not connect yet, so the mounter may start later.
func NewRemote(socket string) *Remote {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return &Remote{http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}
}

// Start returns when the mount is ready.
func (r *Remote) Start(ctx context.Context, request client.Request) error {
	body, err := json.Marshal(request)
	if err == nil {
		_, err = r.call(ctx, http.MethodPost, "/v1/mount", body)
	}
	return err
}

// KeepProgram gives the mounter this image's client program, until the context ends. It checks
// periodically, because a mounter that restarts can go back to the program of its own image. With
// restart, running mounts change to the program too; otherwise only new mounts use it.
func (r *Remote) KeepProgram(ctx context.Context, file string, restart bool) {
	var digest string
	for retryDelay := firstRetryDelay; ; {
		delay := upgradePeriod
		if program, err := r.upgrade(ctx, file, digest, restart); err != nil {
			delay, retryDelay = retryDelay, min(2*retryDelay, upgradePeriod)
			slog.Warn("cannot upgrade the clients of this node", "retryIn", delay, "error", err)
		} else {
			digest, retryDelay = program, firstRetryDelay
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay):
		}
	}
}

// upgrade returns the digest of the file. It takes the previous result, to avoid reading the file.
func (r *Remote) upgrade(ctx context.Context, file, digest string, restart bool) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, upgradeTimeout)
	defer cancel()
	installed, err := r.call(ctx, http.MethodGet, "/v1/program", nil)
	if err != nil {
		return "", err
	}
	if installed != digest {
		program, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		if digest = digestOf(program); installed != digest {
			if _, err := r.call(ctx, http.MethodPut, "/v1/program", program); err != nil {
				return "", err
			}
		}
	}
	if restart {
		_, err = r.call(ctx, http.MethodPost, "/v1/restart", nil)
	}
	return digest, err
}

func (r *Remote) call(ctx context.Context, method, path string, body []byte) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://mounter"+path, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := r.http.Do(request)
	if err != nil {
		return "", fmt.Errorf("no reply from the mounter; check its pod on this node: %w", errors.Unwrap(err))
	}
	defer response.Body.Close()
	reply, err := io.ReadAll(io.LimitReader(response.Body, replyBytesMax))
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(strings.TrimSpace(string(reply)))
	}
	return string(reply), err
}
