package volume

import (
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	stripeCountMax   = 2000
	stripeUnitBytes  = 64 << 10
	stripeBytesMax   = 4 << 30
	copiesMax        = 3
	ownerMax         = math.MaxUint32 - 1 // To chown(2), the last value means "no change".
	quotaUnitBytes   = 1 << 10
	defaultSizeBytes = 1 << 30
)

var (
	poolName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,15}$`)
	// As in tfs, a unit is a power of 1024 however it is spelled.
	sizeWithUnit = regexp.MustCompile(`^(?i)([0-9]{1,10}) ?(?:([kmg])i?)?b?$`)
)

// Layout is the default layout of a volume's files. A zero field is not set.
type Layout struct {
	StripeCount int64  `json:"stripeCount,omitempty"`
	StripeBytes int64  `json:"stripeBytes,omitempty"`
	Copies      int64  `json:"copies,omitempty"`
	Pool        string `json:"pool,omitempty"`
}

// Settings are what a volume's directory is created with.
type Settings struct {
	Layout Layout `json:"layout"`
	Mode   uint32 `json:"mode"`
	UID    int64  `json:"uid"`
	GID    int64  `json:"gid"`
}

// Parameters are the parameters of a StorageClass.
type Parameters struct {
	FileSystem string
	Settings   Settings
	// Claim is NAMESPACE/NAME of the PersistentVolumeClaim, if the provisioner passed it.
	Claim string
	// PerFile lets the clone of a volume succeed although the volume keeps changing.
	PerFile bool

	hasMode, hasUID, hasGID bool
}

// ParseParameters rejects unknown keys and bad values.
func ParseParameters(given map[string]string) (Parameters, error) {
	parsed := Parameters{Settings: Settings{Mode: 0o777}}
	for _, key := range slices.Sorted(maps.Keys(given)) {
		if isFromKubernetes(key) {
			continue
		}
		if err := parsed.set(key, strings.TrimSpace(given[key])); err != nil {
			return Parameters{}, err
		}
	}
	if name := given["csi.storage.k8s.io/pvc/name"]; name != "" {
		parsed.Claim = given["csi.storage.k8s.io/pvc/namespace"] + "/" + name
	}
	return parsed, nil
}

func (p *Parameters) set(key, value string) error {
	layout := &p.Settings.Layout
	var good bool
	var expected string
	switch key {
	case "fileSystem":
		p.FileSystem, good = value, value != ""
		expected = "the name of a file system in the driver's configuration"
	case "stripeCount":
		layout.StripeCount, good = parseNumber(value, -1, stripeCountMax)
		good = good && layout.StripeCount != 0
		expected = "a number from 1 to 2000, or -1 for all OSTs"
	case "stripeSize":
		layout.StripeBytes, good = parseStripeSize(value)
		expected = "a multiple of 64Ki up to 4Gi, such as 4Mi"
	case "copies":
		layout.Copies, good = parseNumber(value, 1, copiesMax)
		expected = "1, 2 or 3"
	case "pool":
		layout.Pool, good = value, poolName.MatchString(value)
		expected = "1 to 15 letters, digits, '_' or '-'"
	case "mode":
		mode, err := strconv.ParseUint(strings.TrimPrefix(value, "0o"), 8, 12)
		p.Settings.Mode, good = uint32(mode), err == nil
		p.hasMode = true
		expected = "octal permissions, such as 0770"
	case "uid":
		p.Settings.UID, good = parseNumber(value, 0, ownerMax)
		p.hasUID = true
		expected = "a numeric user ID"
	case "gid":
		p.Settings.GID, good = parseNumber(value, 0, ownerMax)
		p.hasGID = true
		expected = "a numeric group ID"
	case "cloneConsistency":
		p.PerFile, good = parseConsistency(value)
		expected = consistencies
	default:
		return invalid("unknown StorageClass parameter %q; the parameters are "+
			"fileSystem, stripeCount, stripeSize, copies, pool, mode, uid, gid and cloneConsistency", key)
	}
	if !good {
		return invalid("StorageClass parameter %s is %q; it must be %s", key, value, expected)
	}
	return nil
}

func parseNumber(text string, least, most int64) (int64, bool) {
	number, err := strconv.ParseInt(text, 10, 64)
	return number, err == nil && number >= least && number <= most
}

func parseStripeSize(text string) (int64, bool) {
	match := sizeWithUnit.FindStringSubmatch(text)
	if match == nil {
		return 0, false
	}
	shift := map[string]int{"k": 10, "m": 20, "g": 30}[strings.ToLower(match[2])]
	number, good := parseNumber(match[1], 1, stripeBytesMax>>shift)
	return number << shift, good && (number<<shift)%stripeUnitBytes == 0
}

// Capacity is the range of sizes that a request accepts. Zero means that a bound is not set.
type Capacity struct{ RequiredBytes, LimitBytes int64 }

// Choose returns the size for a volume. Quotas are whole KiB.
func (c Capacity) Choose() (int64, error) {
	if c.RequiredBytes < 0 || c.LimitBytes < 0 {
		return 0, invalid("a capacity cannot be negative")
	}
	size := (c.RequiredBytes + quotaUnitBytes - 1) &^ (quotaUnitBytes - 1)
	if c.RequiredBytes == 0 {
		size = defaultSizeBytes
		if c.LimitBytes != 0 {
			size = min(size, c.LimitBytes&^(quotaUnitBytes-1))
		}
	}
	if size <= 0 || !c.Contains(size) {
		return 0, status.Errorf(codes.OutOfRange, "no whole number of KiB is at least %d bytes and within the limit of %d",
			c.RequiredBytes, c.LimitBytes)
	}
	return size, nil
}

// Contains reports whether a volume of that size satisfies the request.
func (c Capacity) Contains(sizeBytes int64) bool {
	return sizeBytes >= c.RequiredBytes && (c.LimitBytes == 0 || sizeBytes <= c.LimitBytes)
}
