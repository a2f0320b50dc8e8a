package volume

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A provisioned volume is the directory DIRECTORY/volumes/NAME/data.
const (
	VolumesDirectory = "volumes"
	DataDirectory    = "data"
)

const idPrefix = "trainfs1:"

var (
	plainName  = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,79}$`)
	hashedName = regexp.MustCompile(`^_[0-9a-f]{64}$`)
)

// ID identifies a provisioned volume. Its text fits the 128 bytes that CSI allows.
type ID struct {
	FileSystem string
	// Name is safe to use as one component of a path.
	Name string
}

// NewID returns the ID for the name in a CreateVolume request, which can be any string.
func NewID(fileSystem, requestName string) ID {
	if !plainName.MatchString(requestName) {
		requestName = fmt.Sprintf("_%x", sha256.Sum256([]byte(requestName)))
	}
	return ID{FileSystem: fileSystem, Name: requestName}
}

// ParseID returns false for any text that NewID cannot have produced, such as the handle of a
// static volume.
func ParseID(text string) (ID, bool) { return parseID(idPrefix, text) }

func parseID(prefix, text string) (ID, bool) {
	rest, hasPrefix := strings.CutPrefix(text, prefix)
	fileSystem, name, _ := strings.Cut(rest, ":")
	if !hasPrefix || !fileSystemName.MatchString(fileSystem) || !IsName(name) {
		return ID{}, false
	}
	return ID{FileSystem: fileSystem, Name: name}, true
}

// IsName reports whether the text can be the Name of an ID.
func IsName(text string) bool { return plainName.MatchString(text) || hashedName.MatchString(text) }

func (id ID) String() string { return idPrefix + id.FileSystem + ":" + id.Name }

// Location is the directory that pods see of a volume.
type Location struct {
	FileSystem FileSystem
	// Path is absolute and clean.
	Path string
}

// Locate finds a provisioned volume by its ID, and a static volume by its attributes.
func (c Config) Locate(volumeID string, attributes map[string]string) (Location, error) {
	id, provisioned := ParseID(volumeID)
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		switch {
		case isFromKubernetes(key):
		case provisioned:
			return Location{}, invalid("volume %q is a provisioned volume and takes no attribute %q; "+
				"give a static volume a volumeHandle that does not start with %q", volumeID, key, idPrefix)
		case key != "fileSystem" && key != "path":
			return Location{}, invalid("unknown volume attribute %q; the attributes are fileSystem and path", key)
		}
	}
	if provisioned {
		entry, err := c.Find(id.FileSystem)
		return Location{entry, path.Join(entry.Directory, VolumesDirectory, id.Name, DataDirectory)}, err
	}
	text, found := attributes["path"]
	if !found {
		return Location{}, status.Errorf(codes.NotFound,
			"volume %q was not provisioned by this driver; a static volume needs the attribute path", volumeID)
	}
	directory, err := cleanPath(text)
	if err != nil {
		return Location{}, err
	}
	entry, err := c.Find(attributes["fileSystem"])
	return Location{entry, directory}, err
}

// The kubelet and the provisioner add keys of their own.
func isFromKubernetes(key string) bool {
	return strings.HasPrefix(key, "csi.storage.k8s.io/") || strings.HasPrefix(key, "storage.kubernetes.io/")
}
