package volume

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	snapshotIDPrefix = "trainfs-snap1:"
	consistencies    = "instant or perFile"
)

// SnapshotID identifies a volume snapshot. Its text fits the 128 bytes that CSI allows.
type SnapshotID ID

// NewSnapshotID returns the ID for the name in a CreateSnapshot request, which can be any string.
func NewSnapshotID(fileSystem, requestName string) SnapshotID {
	return SnapshotID(NewID(fileSystem, requestName))
}

// ParseSnapshotID returns false for any text that NewSnapshotID cannot have produced.
func ParseSnapshotID(text string) (SnapshotID, bool) {
	id, good := parseID(snapshotIDPrefix, text)
	return SnapshotID(id), good
}

func (id SnapshotID) String() string { return snapshotIDPrefix + id.FileSystem + ":" + id.Name }

// SnapshotParameters are the parameters of a VolumeSnapshotClass.
type SnapshotParameters struct {
	// PerFile lets a snapshot succeed although the volume keeps changing.
	PerFile bool
	// Object is NAMESPACE/NAME of the VolumeSnapshot, if the snapshotter passed it.
	Object string
}

// ParseSnapshotParameters rejects unknown keys and bad values.
func ParseSnapshotParameters(given map[string]string) (SnapshotParameters, error) {
	var parsed SnapshotParameters
	for _, key := range slices.Sorted(maps.Keys(given)) {
		if isFromKubernetes(key) {
			continue
		}
		if key != "consistency" {
			return parsed, invalid("unknown VolumeSnapshotClass parameter %q; the only parameter is consistency", key)
		}
		var good bool
		if parsed.PerFile, good = parseConsistency(strings.TrimSpace(given[key])); !good {
			return parsed, invalid("VolumeSnapshotClass parameter %s is %q; it must be %s", key, given[key], consistencies)
		}
	}
	if name := given["csi.storage.k8s.io/volumesnapshot/name"]; name != "" {
		parsed.Object = given["csi.storage.k8s.io/volumesnapshot/namespace"] + "/" + name
	}
	return parsed, nil
}

// tfs spells it per-file.
func parseConsistency(text string) (perFile, good bool) {
	perFile = strings.EqualFold(text, "perFile") || strings.EqualFold(text, "per-file")
	return perFile, perFile || strings.EqualFold(text, "instant")
}

// Source is the snapshot or the volume that a new volume is a clone of.
type Source struct {
	ID         ID
	IsSnapshot bool
}

func (s Source) String() string {
	if s.IsSnapshot {
		return SnapshotID(s.ID).String()
	}
	return s.ID.String()
}

// ParseSource checks the ID of the source of a new volume.
func ParseSource(text string, isSnapshot bool, target ID) (*Source, error) {
	id, err := ParseSourceVolume(text)
	if isSnapshot {
		snapshot, good := ParseSnapshotID(text)
		if !good {
			return nil, status.Errorf(codes.NotFound, "snapshot %q was not created by this driver", text)
		}
		id, err = ID(snapshot), nil
	}
	switch {
	case err != nil:
		return nil, err
	case id.FileSystem != target.FileSystem:
		return nil, invalid("the source is in file system %q, and its data cannot be shared with a volume in %q; "+
			"use a StorageClass with fileSystem: %s, or copy the files in a pod", id.FileSystem, target.FileSystem, id.FileSystem)
	case !isSnapshot && id == target:
		return nil, invalid("volume %q cannot be its own source", text)
	}
	return &Source{ID: id, IsSnapshot: isSnapshot}, nil
}

// ParseSourceVolume refuses a static volume, because the request does not have its path.
func ParseSourceVolume(text string) (ID, error) {
	id, provisioned := ParseID(text)
	if !provisioned {
		return ID{}, status.Errorf(codes.NotFound,
			"volume %q was not provisioned by this driver; for a static volume, use tfs snapshot or tfs clone", text)
	}
	return id, nil
}

// Inherit returns the settings of a clone: those of its source, unless the StorageClass has others.
// Shared data stays where it is, so a clone could not keep the promise of another layout.
func (p Parameters) Inherit(source Settings) (Settings, error) {
	if p.Settings.Layout != (Layout{}) && p.Settings.Layout != source.Layout {
		wanted, _ := json.Marshal(p.Settings.Layout)
		present, _ := json.Marshal(source.Layout)
		return Settings{}, invalid("the StorageClass has the layout %s, but the new volume would share data with the layout %s; "+
			"use the source's StorageClass, or one without stripeCount, stripeSize, copies and pool", wanted, present)
	}
	if p.hasMode {
		source.Mode = p.Settings.Mode
	}
	if p.hasUID {
		source.UID = p.Settings.UID
	}
	if p.hasGID {
		source.GID = p.Settings.GID
	}
	return source, nil
}

// ChooseAtLeast returns the size for a clone of a source of that size.
func (c Capacity) ChooseAtLeast(sourceBytes int64) (int64, error) {
	if c.RequiredBytes == 0 && c.Contains(sourceBytes) {
		c.RequiredBytes = sourceBytes
	}
	size, err := c.Choose()
	if err == nil && size < sourceBytes {
		return 0, status.Errorf(codes.OutOfRange, "the source has a size of %d bytes; request at least that, not %d", sourceBytes, size)
	}
	return size, err
}
