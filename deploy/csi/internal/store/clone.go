package store

import (
	"context"
	"os"
	"path"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"trainfs/deploy/csi/internal/volume"
)

// While a clone is being made, its entry has the directory projectName, which has the new project.
// That receives cloneName, a clone of the directory above the source's data.
const (
	projectName = "project"
	cloneName   = "clone"
)

// origin is an open volume or snapshot.
type origin struct {
	// directory has the entry data. tfs resolves the path of its source again, and the holder of a key
	// for the volume could replace data itself with a symbolic link to another volume.
	directory *os.File
	project   uint32
	settings  volume.Settings
	sizeBytes int64
	// check fails if the deletion of the source has begun, so that a copy may lack files.
	check func() error
}

// Clone creates a volume with the files of the source, and returns its size. It can take hours. If
// the volume exists, it must match the request.
func (s *Store) Clone(ctx context.Context, name string, source volume.Source, parameters volume.Parameters, capacity volume.Capacity, gate Gate) (int64, error) {
	if _, err := capacity.Choose(); err != nil {
		return 0, err
	}
	// A retry must not wait for the source, which may be in deletion by now.
	found, err := s.find(name)
	if status.Code(err) == codes.NotFound {
		if err = gate(func() error { return s.cloneIfMissing(ctx, name, source, parameters, capacity) }); err == nil {
			found, err = s.find(name)
		}
	}
	if err != nil {
		return 0, err
	}
	return s.match(ctx, found, parameters, capacity, source.String())
}

func (s *Store) cloneIfMissing(ctx context.Context, name string, source volume.Source, parameters volume.Parameters, capacity volume.Capacity) error {
	subject, open := volumeSubject(source.ID.Name), s.openVolume
	if source.IsSnapshot {
		subject, open = snapshotSubject(source.ID.Name), s.openSnapshot
	}
	unlock, err := s.lock(exclusive(volumeSubject(name)), shared(subject))
	if err != nil {
		return err
	}
	defer unlock()
	if _, err := s.find(name); status.Code(err) != codes.NotFound {
		return err
	}
	from, err := open(ctx, source.ID.Name)
	if err != nil {
		return err
	}
	defer from.directory.Close()
	size, err := capacity.ChooseAtLeast(from.sizeBytes)
	if err != nil {
		return err
	}
	settings, err := parameters.Inherit(from.settings)
	if err != nil {
		return err
	}
	entry, err := s.beginAttempt(ctx, volumeSubject(name))
	if err != nil {
		return err
	}
	created := record{Name: name, Settings: parameters.Settings, Claim: parameters.Claim, Source: source.String(), Inherited: &settings}
	if err = s.fill(ctx, entry, &created, from, parameters.PerFile && !source.IsSnapshot); err == nil {
		err = s.publishClone(ctx, entry, created, from.settings, size)
	}
	if err != nil {
		return s.failAttempt(ctx, entry, path.Join(volume.VolumesDirectory, name), err)
	}
	return nil
}

// fill gives the entry its record, and the data in a new project.
func (s *Store) fill(ctx context.Context, entry string, created *record, from origin, perFile bool) error {
	data, project := path.Join(entry, volume.DataDirectory), path.Join(entry, projectName)
	// Until there is a record, purge removes only an empty directory of this name.
	if err := s.root.Mkdir(data, 0o700); err != nil {
		return err
	}
	parent, err := s.open(data)
	if err != nil {
		return err
	}
	defer parent.Close()
	if created.Project, err = s.assignProject(ctx, parent); err != nil {
		return err
	}
	if err := s.writeAttribute(entry, recordAttribute, created); err != nil {
		return err
	}
	if err := s.rename(data, project); err != nil {
		return err
	}
	if err := s.tool.Clone(ctx, from.directory, parent, cloneName, perFile); err != nil {
		return err
	}
	if err := from.check(); err != nil {
		return err
	}
	top, err := s.open(entry)
	if err != nil {
		return err
	}
	defer top.Close()
	// An administrator can have given the whole store a project.
	if err := s.tool.EndInheritance(ctx, top); err != nil {
		return err
	}
	if err := s.rename(path.Join(project, cloneName, volume.DataDirectory), data); err != nil {
		return err
	}
	return removeEntries(ctx, s.tool, top, func(name string) (bool, error) { return name == volume.DataDirectory, nil })
}

// publishClone changes the owner and the mode only where the StorageClasses differ. Otherwise it
// would undo what the source's user has set.
func (s *Store) publishClone(ctx context.Context, entry string, created record, ofSource volume.Settings, sizeBytes int64) error {
	data, err := s.open(path.Join(entry, volume.DataDirectory))
	if err != nil {
		return err
	}
	defer data.Close()
	settings := created.effectiveSettings()
	if settings.UID != ofSource.UID {
		err = data.Chown(int(settings.UID), -1)
	}
	if err == nil && settings.GID != ofSource.GID {
		err = data.Chown(-1, int(settings.GID))
	}
	if err == nil && settings.Mode != ofSource.Mode {
		err = os.NewSyscallError("chmod", unix.Fchmod(int(data.Fd()), settings.Mode))
	}
	if err != nil {
		return err
	}
	if err := s.tool.SetLimit(ctx, s.mountPoint, created.Project, sizeBytes); err != nil {
		return err
	}
	if err := s.root.Chmod(entry, 0o711); err != nil {
		return err
	}
	return s.rename(entry, path.Join(volume.VolumesDirectory, created.Name))
}

func (s *Store) openVolume(ctx context.Context, name string) (origin, error) {
	found, err := s.find(name)
	if err != nil {
		return origin{}, err
	}
	entry := path.Join(volume.VolumesDirectory, name)
	opened := origin{project: found.Project, settings: found.effectiveSettings(), check: func() error {
		if present, err := s.find(name); err != nil {
			return err
		} else if present.Project != found.Project {
			return status.Errorf(codes.Aborted, "volume %s was replaced while it was being copied", name)
		}
		data, err := s.open(path.Join(entry, volume.DataDirectory))
		if err == nil {
			return data.Close()
		} else if ignoreAbsent(err) == nil {
			return status.Errorf(codes.FailedPrecondition, "%q has no directory %s", path.Join(s.directory, entry), volume.DataDirectory)
		}
		return err
	}}
	if opened.sizeBytes, err = s.sourceSize(ctx, found.Project); err == nil {
		opened.directory, err = s.open(entry)
	}
	return opened, err
}

func (s *Store) openSnapshot(_ context.Context, name string) (origin, error) {
	found, err := s.FindSnapshot(name)
	if err != nil {
		return origin{}, err
	}
	tree, err := s.openTree(found)
	return origin{directory: tree, settings: found.Settings, sizeBytes: found.SizeBytes, check: func() error { return s.checkTree(found) }}, err
}

// sourceSize is the least size of a clone: the size of the volume, or its usage if an administrator
// has removed the limit. A volume can be slightly over its limit, and must still fit its own size.
func (s *Store) sourceSize(ctx context.Context, project uint32) (int64, error) {
	quota, err := s.tool.Quota(ctx, s.mountPoint, project)
	if quota.Bytes.HardLimit == 0 {
		return int64(quota.Bytes.Used), err
	}
	return int64(quota.Bytes.HardLimit), err
}
