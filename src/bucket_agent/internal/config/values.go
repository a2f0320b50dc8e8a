package config

// The spellings of values are those of trainfs.conf(5).

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"trainfs/bucket_agent/internal/logs"
)

func into[T any](field *T, parse func(string) (T, error)) func(string) error {
	return func(text string) (err error) {
		*field, err = parse(text)
		return err
	}
}

func within[T cmp.Ordered](parse func(string) (T, error), least, most T, bounds string) func(string) (T, error) {
	return func(text string) (T, error) {
		value, err := parse(text)
		if err == nil && (value < least || value > most) {
			err = fmt.Errorf("%q is out of range; use %s", text, bounds)
		}
		return value, err
	}
}

func parseBoolean(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "on", "yes", "1":
		return true, nil
	case "false", "off", "no", "0":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither true nor false", text)
}

func parseInteger(text string) (int64, error) {
	digits, base := text, 10
	if rest, found := strings.CutPrefix(strings.ToLower(text), "0x"); found {
		digits, base = rest, 16
	}
	value, err := strconv.ParseInt(digits, base, 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not a whole number", text)
	}
	return value, nil
}

var (
	sizeForm     = regexp.MustCompile(`^(\d+(?:\.\d+)?) *(?:([kmgtpe])(?:i?b)?|b)?$`)
	durationPart = regexp.MustCompile(`^(\d+(?:\.\d+)?) *([a-z]+) *`)
	timeUnits    = map[string]time.Duration{"us": time.Microsecond, "ms": time.Millisecond, "s": time.Second,
		"m": time.Minute, "min": time.Minute, "h": time.Hour, "d": 24 * time.Hour, "w": 7 * 24 * time.Hour}
)

const numberMax = 1 << 62

func parseSize(text string) (int64, error) {
	found := sizeForm.FindStringSubmatch(strings.ToLower(text))
	if found == nil {
		return 0, fmt.Errorf("%q is not a size such as 512M or 1.5G", text)
	}
	number, _ := strconv.ParseFloat(found[1], 64)
	if found[2] != "" {
		number *= float64(int64(1024) << (10 * strings.Index("kmgtpe", found[2])))
	}
	return int64(min(number, numberMax)), nil
}

// A plain number is in seconds.
func parseDuration(text string) (time.Duration, error) {
	rest := strings.ToLower(text)
	if strings.Trim(rest, "0123456789.") == "" {
		rest += "s"
	}
	var total float64
	for rest != "" {
		found := durationPart.FindStringSubmatch(rest)
		if found == nil || timeUnits[found[2]] == 0 {
			return 0, fmt.Errorf("%q is not a duration such as 30s, 15m or 1h30m", text)
		}
		number, _ := strconv.ParseFloat(found[1], 64)
		total += number * float64(timeUnits[found[2]])
		rest = rest[len(found[0]):]
	}
	return time.Duration(min(total, numberMax)), nil
}

func parseInterval(text string) (time.Duration, error) {
	if slices.Contains([]string{"off", "never", "no", "false", "0", "0s"}, strings.ToLower(text)) {
		return 0, nil
	}
	return within(parseDuration, time.Second, 365*24*time.Hour, "1s to 365d, or off")(text)
}

// It refuses 0.85 and 1.0, which are more likely to mean 85% and 100%.
func parsePercent(text string) (float64, error) {
	number, hasSign := strings.CutSuffix(text, "%")
	value, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if err != nil || !(value >= 0 && value <= 100) || value > 0 && value <= 1 && !hasSign {
		return 0, fmt.Errorf("%q is not a percentage such as 85 or \"85%%\"", text)
	}
	return value, nil
}

func parseLogLevel(text string) (string, error) {
	level := strings.ToLower(text)
	if level == "warn" {
		level = "warning"
	}
	if !slices.Contains(logs.Levels, level) {
		return "", fmt.Errorf("%q is not one of %s", text, strings.Join(logs.Levels, ", "))
	}
	return level, nil
}

func parseSSE(text string) (string, error) {
	for _, known := range []string{"", "AES256", "aws:kms", "aws:kms:dsse"} {
		if strings.EqualFold(text, known) {
			return known, nil
		}
	}
	return "", fmt.Errorf("%q is not one of AES256, aws:kms, aws:kms:dsse", text)
}

func parseKMSKey(text string) (string, error) {
	if len(text) > 2048 || strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", errors.New("the ID, alias or ARN of a key has at most 2,048 ASCII characters, and no spaces")
	}
	return text, nil
}

func parseName(text string) (string, error) {
	if text != "" && !bucketName.MatchString(text) {
		return "", fmt.Errorf("%q must have at most 64 letters, digits and characters of '._-'", text)
	}
	return text, nil
}

func pathBelow(directory string) func(string) (string, error) {
	return func(text string) (string, error) {
		if rest, found := strings.CutPrefix(text, "~/"); found {
			home, err := os.UserHomeDir()
			return filepath.Join(home, rest), err
		}
		if text == "" || filepath.IsAbs(text) {
			return text, nil
		}
		return filepath.Abs(filepath.Join(directory, text))
	}
}

var sourceForm = regexp.MustCompile(`^[^/]+:/[^/\s]+$`)

func parseSource(text string) (string, error) {
	source := strings.TrimSuffix(text, "/")
	if !sourceForm.MatchString(source) {
		return "", fmt.Errorf("%q is not HOST[:PORT][,HOST[:PORT]...]:/FSNAME, without a directory", text)
	}
	return source, nil
}

func parseListenAddress(text string) (string, error) {
	if text == "" || strings.EqualFold(text, "off") {
		return "", nil
	}
	host, port, err := net.SplitHostPort(text)
	if _, portErr := strconv.ParseUint(port, 10, 16); err != nil || portErr != nil {
		return "", fmt.Errorf("%q is not HOST:PORT", text)
	}
	return net.JoinHostPort(strings.TrimPrefix(host, "*"), port), nil
}

var s3BucketName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,254}$`)

// As in the AWS command line, the prefix is plain text without percent-encoding.
// The errors here and in parseEndpoint omit the value, which could have a password.
func parseURL(text string) (bucket, prefix string, err error) {
	scheme, rest, _ := strings.Cut(text, "://")
	if !strings.EqualFold(scheme, "s3") && !strings.EqualFold(scheme, "s3a") {
		return "", "", errors.New("write s3://BUCKET or s3://BUCKET/PREFIX; the address of a server belongs in the key endpoint")
	}
	bucket, prefix, _ = strings.Cut(rest, "/")
	if !s3BucketName.MatchString(bucket) {
		return "", "", errors.New("the name after s3:// must have only letters, digits and characters of '._-'")
	}
	if prefix != "" && !strings.HasSuffix(prefix, "/") {
		prefix += "/"
	}
	if strings.HasPrefix(prefix, "/") || strings.Contains(path.Base(prefix), "*") || len(prefix) >= 1024 {
		return "", "", errors.New("the prefix must be a folder such as data/2026, without a leading slash or a wildcard")
	}
	return bucket, prefix, nil
}

func parseEndpoint(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	address, err := url.Parse(text)
	if err != nil || address.Scheme != "http" && address.Scheme != "https" || address.Hostname() == "" ||
		address.User != nil || address.RawQuery != "" || address.Fragment != "" {
		return "", errors.New("write https://HOST[:PORT] or http://HOST[:PORT], without a user, a password or a query")
	}
	return strings.TrimSuffix(address.String(), "/"), nil
}
