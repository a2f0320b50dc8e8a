package volume

import (
	"regexp"
	"slices"
	"strings"
)

const optionsMax = 64

// ClientOptions returns the names of the client's own options that a volume may set. They come from
// the client's table of options, in src/client/options.
type ClientOptions func() ([]string, error)

// A volume may also set these options of mount(8) and Lustre.
var genericOptions = strings.Fields(
	"acl user_xattr lazystatfs atime noatime relatime diratime nodiratime sync async dirsync")

var optionValue = regexp.MustCompile(`^[A-Za-z0-9.%_:]+$`)

// BindFlags are the options that belong to one pod's mount.
type BindFlags struct{ ReadOnly, SUID, Dev, NoExec bool }

// MountOptions are the parsed options of a volume.
type MountOptions struct {
	Bind BindFlags
	// Client keeps the given order, because a later option overrides an earlier one. Volumes share a
	// client only if these are equal.
	Client []string
}

// IsSnapshot reports whether the client gets the option snapshot. Such a client serves only the
// volume's own directory.
func (o MountOptions) IsSnapshot() bool { return slices.Contains(o.Client, "snapshot") }

// ParseMountOptions takes options as separate strings or separated by commas. The client checks
// their values.
func ParseMountOptions(given []string, clientOptions ClientOptions) (MountOptions, error) {
	var parsed MountOptions
	for option := range strings.SplitSeq(strings.Join(given, ","), ",") {
		switch option = strings.TrimSpace(option); option {
		case "", "defaults", "_netdev":
		case "ro", "rw":
			parsed.Bind.ReadOnly = option == "ro"
		case "suid", "nosuid":
			parsed.Bind.SUID = option == "suid"
		case "dev", "nodev":
			parsed.Bind.Dev = option == "dev"
		case "exec", "noexec":
			parsed.Bind.NoExec = option == "noexec"
		case "snapshot", "nosnapshot":
			parsed.Client = slices.DeleteFunc(parsed.Client, func(each string) bool { return each == "snapshot" })
			if option == "snapshot" {
				parsed.Client = append(parsed.Client, option)
			}
		default:
			name, value, hasValue := strings.Cut(option, "=")
			if err := checkOptionName(name, clientOptions); err != nil {
				return MountOptions{}, err
			}
			if name == "snapshot" || name == "nosnapshot" {
				return MountOptions{}, invalid("mount option %s takes no value", name)
			}
			if hasValue && !optionValue.MatchString(value) {
				return MountOptions{}, invalid("mount option %s has the invalid value %q; see mount.trainfs(8)", name, value)
			}
			parsed.Client = append(parsed.Client, option)
		}
	}
	if len(parsed.Client) > optionsMax {
		return MountOptions{}, invalid("a volume can have at most %d mount options", optionsMax)
	}
	return parsed, nil
}

func checkOptionName(name string, clientOptions ClientOptions) error {
	if slices.Contains(genericOptions, name) {
		return nil
	}
	names, err := clientOptions()
	if err != nil || slices.Contains(names, name) {
		return err
	}
	return invalid("mount option %q is not available for volumes; use ro, rw, [no]suid, [no]dev, [no]exec, %s",
		name, strings.Join(slices.Concat(genericOptions, names), ", "))
}
