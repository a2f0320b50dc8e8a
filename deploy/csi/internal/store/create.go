package store

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/tfs"
	"trainfs/deploy/csi/internal/volume"
)

const projectAttemptsMax = 16

// Create returns the size of the volume. If the volume exists, it must match the request.
func (s *Store) Create(ctx context.Context, name string, parameters volume.Parameters, capacity volume.Capacity) (int64, error) {
	size, err := capacity.Choose()
	if err != nil {
		return 0, err
	}
	found, err := s.find(name)
	if status.Code(err) == codes.NotFound {
		s.removeAbandoned(ctx)
		if err := s.add(ctx, name, parameters, size); !errors.Is(err, fs.ErrExist) {
			return size, err
		}
		found, err = s.find(name) // Another controller was faster.
	}
	if err != nil {
		return 0, err
	}
	return s.match(ctx, found, parameters, capacity, "")
}

// match returns the size of an existing volume, if the request could have created it.
func (s *Store) match(ctx context.Context, found record, parameters volume.Parameters, capacity volume.Capacity, source string) (int64, error) {
	if found.Settings != parameters.Settings {
		return 0, status.Errorf(codes.AlreadyExists, "volume %s exists with other parameters", found.Name)
	}
	if found.Source != source {
		return 0, status.Errorf(codes.AlreadyExists, "volume %s exists with another data source", found.Name)
	}
	size, err := s.size(ctx, found)
	if err == nil && !capacity.Contains(size) {
		return 0, status.Errorf(codes.AlreadyExists, "volume %s exists with a size of %d bytes", found.Name, size)
	}
	return size, err
}

func (s *Store) add(ctx context.Context, name string, parameters volume.Parameters, sizeBytes int64) error {
	entry := path.Join(stagingDirectory, name+"."+rand.Text())
	if err := s.root.Mkdir(entry, 0o700); err != nil {
		return err
	}
	err := s.build(ctx, entry, record{Name: name, Settings: parameters.Settings, Claim: parameters.Claim}, sizeBytes)
	if err == nil {
		// This fails if the volume exists, because its directory is never empty.
		err = s.root.Rename(entry, path.Join(volume.VolumesDirectory, name))
	}
	if err != nil {
		// Kubernetes does not delete a volume whose creation failed.
		if err := RetryStale(func() error { return s.purge(ctx, entry, name) }); err != nil {
			slog.Warn("cannot remove an unfinished volume; a later creation will", "entry", entry, "error", err)
		}
	}
	return err
}

func (s *Store) build(ctx context.Context, entry string, created record, sizeBytes int64) error {
	if err := s.root.Mkdir(path.Join(entry, volume.DataDirectory), 0o700); err != nil {
		return err
	}
	data, err := s.root.Open(path.Join(entry, volume.DataDirectory))
	if err != nil {
		return err
	}
	defer data.Close()
	settings := created.Settings
	if err := s.tool.SetLayout(ctx, data, settings.Layout); err != nil {
		return err
	}
	if created.Project, err = s.assignProject(ctx, data); err != nil {
		return err
	}
	// The record precedes the limit, so that purge can always find the limit.
	if err := s.writeAttribute(entry, recordAttribute, created); err != nil {
		return err
	}
	if err := s.tool.SetLimit(ctx, s.mountPoint, created.Project, sizeBytes); err != nil {
		return err
	}
	if err := data.Chown(int(settings.UID), int(settings.GID)); err != nil {
		return err
	}
	if err := unix.Fchmod(int(data.Fd()), settings.Mode); err != nil {
		return os.NewSyscallError("chmod", err)
	}
	return s.root.Chmod(entry, 0o711)
}

// assignProject gives an empty directory a project that nothing else in the file system has.
//
// The MDTs' own accounting decides: the directory takes a random project, and keeps it only if it
// is then the project's only inode and there are no limits. Of two controllers that draw the same
// project, the later one counts two inodes. That needs no lock and no registry, so it also holds
// between clusters that use different directories, and against projects that were set by hand.
func (s *Store) assignProject(ctx context.Context, directory *os.File) (uint32, error) {
	for range projectAttemptsMax {
		project := s.drawProject()
		if err := s.tool.SetProject(ctx, directory, project); err != nil {
			return 0, err
		}
		quota, err := s.tool.Quota(ctx, s.mountPoint, project)
		if err != nil {
			return 0, err
		}
		if quota.Inodes == (tfs.Usage{Used: 1}) && quota.Bytes.HardLimit == 0 && quota.Bytes.SoftLimit == 0 {
			return project, nil
		}
	}
	return 0, status.Errorf(codes.Internal, "found no unused project ID in %d attempts", projectAttemptsMax)
}
