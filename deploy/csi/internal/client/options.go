package client

import (
	"context"
	"os/exec"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/tfs"
	"trainfs/deploy/csi/internal/volume"
)

const listTimeout = 30 * time.Second

// VolumeOptions asks the client program which options a volume may set. It asks when the list is
// first needed, and again after a failure.
func VolumeOptions(program string) volume.ClientOptions {
	var mutex sync.Mutex
	var names []string
	return func() ([]string, error) {
		mutex.Lock()
		defer mutex.Unlock()
		if len(names) != 0 {
			return names, nil
		}
		ctx, cancel := context.WithTimeout(context.Background(), listTimeout)
		defer cancel()
		command := exec.CommandContext(ctx, program, "--list-options=volume")
		command.Env = tfs.Environment()
		output, err := command.Output()
		if err != nil {
			return nil, status.Errorf(codes.Unavailable, "cannot get the list of mount options from %s: %v", program, err)
		}
		names = strings.Fields(string(output))
		return names, nil
	}
}
