// Package volume parses what administrators write: the configuration file, StorageClass
// parameters, volume IDs, volume attributes and mount options. It touches no file system but the
// configuration file's. Its errors are gRPC statuses.
package volume

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	configBytesMax   = 1 << 20
	pathBytesMax     = 4095
	defaultDirectory = "/kubernetes"
)

var (
	fileSystemName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$`)
	// The client parses the servers. This only rules out a directory and a leading dash.
	mountSource = regexp.MustCompile(`^[^-/\s][^/\s]*:/[^/\s]+$`)
)

// FileSystem is one entry of the configuration.
type FileSystem struct {
	// Name is how StorageClasses and volume IDs refer to the entry.
	Name string `json:"-"`
	// Source is HOST[,HOST...]:/FSNAME.
	Source string `json:"source"`
	// Directory holds the provisioned volumes. It is an absolute path in the file system.
	Directory string `json:"directory"`
	// MountOptions apply to all volumes. The options of a volume override them.
	MountOptions []string `json:"mountOptions"`
}

// Config lists the file systems. Volumes name an entry instead of servers, because a
// PersistentVolume cannot be edited when the servers change.
type Config struct {
	FileSystems map[string]FileSystem `json:"fileSystems"`
}

// LoadConfig reads the configuration file.
func LoadConfig(file string, clientOptions ClientOptions) (Config, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return Config{}, status.Errorf(codes.FailedPrecondition, "cannot read the configuration: %v", err)
	}
	config, err := parseConfig(text, clientOptions)
	if err != nil {
		return Config{}, status.Errorf(codes.FailedPrecondition, "%s: %v", file, err)
	}
	return config, nil
}

func parseConfig(text []byte, clientOptions ClientOptions) (Config, error) {
	if len(text) > configBytesMax {
		return Config{}, errors.New("the file is larger than 1 MiB")
	}
	var config Config
	decoder := json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(text, []byte("\uFEFF"))))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&config); err != nil {
		return Config{}, fmt.Errorf(`%w; expected {"fileSystems": {"NAME": {"source": "HOST:/FSNAME"}}}`, err)
	}
	if _, err := decoder.Token(); err != io.EOF {
		return Config{}, errors.New("text follows the JSON object")
	}
	if len(config.FileSystems) == 0 {
		return Config{}, errors.New("fileSystems has no entry")
	}
	for name, entry := range config.FileSystems {
		entry.Name = name
		if err := entry.normalize(clientOptions); err != nil {
			return Config{}, fmt.Errorf("file system %q: %s", name, status.Convert(err).Message())
		}
		config.FileSystems[name] = entry
	}
	return config, nil
}

func (f *FileSystem) normalize(clientOptions ClientOptions) (err error) {
	if !fileSystemName.MatchString(f.Name) {
		return invalid("a name has 1 to 32 lowercase letters, digits or inner dashes")
	}
	f.Source = strings.TrimSuffix(f.Source, "/")
	if !mountSource.MatchString(f.Source) {
		return invalid("source %q must have the form HOST[,HOST...]:/FSNAME, without a directory", f.Source)
	}
	if f.Directory == "" {
		f.Directory = defaultDirectory
	}
	if f.Directory, err = cleanPath(f.Directory); err != nil {
		return err
	}
	_, err = ParseMountOptions(f.MountOptions, clientOptions)
	return err
}

// Find returns the entry with that name. An empty name selects the only entry.
func (c Config) Find(name string) (FileSystem, error) {
	names := slices.Sorted(maps.Keys(c.FileSystems))
	if name == "" {
		if len(names) != 1 {
			return FileSystem{}, invalid("set fileSystem to one of: %s", strings.Join(names, ", "))
		}
		name = names[0]
	}
	entry, found := c.FileSystems[name]
	if !found {
		return FileSystem{}, invalid("file system %q is not in the driver's configuration, which has: %s",
			name, strings.Join(names, ", "))
	}
	return entry, nil
}

// cleanPath returns the absolute form of a path in the file system.
func cleanPath(text string) (string, error) {
	if text == "" || len(text) >= pathBytesMax || strings.ContainsRune(text, 0) {
		return "", invalid("a path has 1 to %d bytes and no NUL character", pathBytesMax-1)
	}
	if slices.Contains(strings.Split(text, "/"), "..") {
		return "", invalid("path %q must not contain \"..\"", text)
	}
	return path.Clean("/" + text), nil
}

func invalid(format string, arguments ...any) error {
	return status.Errorf(codes.InvalidArgument, format, arguments...)
}
