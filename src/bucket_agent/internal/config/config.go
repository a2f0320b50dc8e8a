// Package config reads the agent's configuration file. trainfs-bucket-agent(8) describes it.
package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"
)

const (
	fileBytesMax = 1 << 20
	bucketsMax   = 256
)

type Config struct {
	Source, Key, Name           string
	Encrypt                     bool
	LogLevel, LogFile           string
	MetricsListen               string
	HighWatermark, LowWatermark float64
	Buckets                     []Bucket // sorted by name
}

type Bucket struct {
	Name                     string
	S3Bucket, Prefix         string // The prefix is empty or ends with a slash.
	Endpoint, Region, CAFile string
	PathStyle                bool
	CredentialsFile, Profile string
	Anonymous                bool
	InstanceMetadata         bool
	RequesterPays            bool
	Export                   bool
	VerifyBeforeRead         bool
	OpaqueETags              bool
	SSE, SSEKMSKeyID         string
	RefreshEvery             time.Duration // 0: never
	Timeout                  time.Duration
	Requests, MemoryBytes    int64
}

// URL returns s3://BUCKET/PREFIX.
func (b Bucket) URL() string { return "s3://" + b.S3Bucket + "/" + b.Prefix }

// settings has the parser of each key of a table.
type settings map[string]func(text string) error

// Relative paths start at `directory`.
func (c *Config) settings(directory string) settings {
	return settings{
		"source":         into(&c.Source, parseSource),
		"key":            into(&c.Key, pathBelow(directory)),
		"name":           into(&c.Name, parseName),
		"encrypt":        into(&c.Encrypt, parseBoolean),
		"log-level":      into(&c.LogLevel, parseLogLevel),
		"log-file":       into(&c.LogFile, pathBelow(directory)),
		"metrics-listen": into(&c.MetricsListen, parseListenAddress),
		"high-watermark": into(&c.HighWatermark, parsePercent),
		"low-watermark":  into(&c.LowWatermark, parsePercent),
	}
}

func (b *Bucket) settings(directory string) settings {
	return settings{
		"url":                func(text string) (err error) { b.S3Bucket, b.Prefix, err = parseURL(text); return err },
		"endpoint":           into(&b.Endpoint, parseEndpoint),
		"region":             into(&b.Region, parseName),
		"ca-file":            into(&b.CAFile, pathBelow(directory)),
		"path-style":         into(&b.PathStyle, parseBoolean),
		"credentials-file":   into(&b.CredentialsFile, pathBelow(directory)),
		"profile":            into(&b.Profile, func(text string) (string, error) { return text, nil }),
		"requester-pays":     into(&b.RequesterPays, parseBoolean),
		"sse":                into(&b.SSE, parseSSE),
		"sse-kms-key-id":     into(&b.SSEKMSKeyID, parseKMSKey),
		"anonymous":          into(&b.Anonymous, parseBoolean),
		"instance-metadata":  into(&b.InstanceMetadata, parseBoolean),
		"export":             into(&b.Export, parseBoolean),
		"verify-before-read": into(&b.VerifyBeforeRead, parseBoolean),
		"opaque-etags":       into(&b.OpaqueETags, parseBoolean),
		"refresh-every":      into(&b.RefreshEvery, parseInterval),
		"timeout":            into(&b.Timeout, within(parseDuration, time.Second, time.Hour, "1s to 1h")),
		"requests":           into(&b.Requests, within(parseInteger, 1, 1024, "1 to 1024")),
		"memory":             into(&b.MemoryBytes, within(parseSize, 16<<20, 1<<40, "16M to 1T")),
	}
}

// Load reads the file. The options of the command line, by their names, override it.
func Load(path string, options map[string]string) (Config, error) {
	file, err := os.Open(path)
	if err != nil {
		return Config{}, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, fileBytesMax+1))
	if err != nil {
		return Config{}, err
	}
	directory, _ := filepath.Abs(filepath.Dir(path))
	config, err := Parse(text, directory)
	if err != nil {
		return config, fmt.Errorf("%s: %w", path, err)
	}
	for name, value := range options {
		if err := config.settings(".")[name](strings.TrimSpace(value)); err != nil {
			return config, fmt.Errorf("--%s: %w", name, err)
		}
	}
	return config, nil
}

func decode(text []byte) (top map[string]any, err error) {
	if len(text) > fileBytesMax {
		return nil, errors.New("the file is larger than 1 MiB")
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, errors.New("the file is UTF-16 or not text; save it as UTF-8")
	}
	err = toml.Unmarshal(bytes.TrimPrefix(text, []byte("\uFEFF")), &top)
	// The error leaves out the text of the line, which could be a misplaced secret.
	if syntax, is := errors.AsType[*toml.DecodeError](err); is {
		line, column := syntax.Position()
		return nil, fmt.Errorf("line %d, column %d: %s", line, column, withAdvice(strings.TrimPrefix(err.Error(), "toml: ")))
	}
	return top, err
}

func withAdvice(syntaxError string) string {
	has := func(words string) bool { return strings.Contains(syntaxError, words) }
	switch {
	case has("U+00C2") || has("U+00A0"):
		return "unexpected character, such as a no-break space; type the line again"
	case has("already"):
		return syntaxError + "; remove one of the two"
	case has("UTF-8") || has("carriage return") || has("U+000D"):
		return syntaxError + "; save the file as UTF-8 with Unix line ends"
	}
	return syntaxError + " (in TOML, true and false are in lower case, and all other values but numbers need straight quotes)"
}

func Parse(text []byte, directory string) (Config, error) {
	config := Config{LogLevel: "info", HighWatermark: 85, LowWatermark: -1}
	top, err := decode(text)
	if err != nil {
		return config, err
	}
	tables, _ := top["bucket"].(map[string]any)
	if _, found := top["bucket"]; found && tables == nil {
		return config, errors.New("'bucket' must be a table with a name, as in [bucket.corpus]")
	}
	delete(top, "bucket")
	if err := config.settings(directory).apply(top, new(Bucket).settings(""), "belongs in a table [bucket.NAME]"); err != nil {
		return config, err
	}
	if config.LowWatermark < 0 {
		config.LowWatermark = max(config.HighWatermark-10, config.HighWatermark/2)
	}
	if config.LowWatermark >= config.HighWatermark {
		return config, fmt.Errorf("low-watermark (%v%%) must be below high-watermark (%v%%)", config.LowWatermark, config.HighWatermark)
	}
	if len(tables) == 0 || len(tables) > bucketsMax {
		return config, fmt.Errorf("there must be 1 to %d tables such as [bucket.corpus], each with url = \"s3://BUCKET/PREFIX\"", bucketsMax)
	}
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		bucket, err := parseBucket(name, tables[name], directory)
		if err != nil {
			return config, fmt.Errorf("[bucket.%s]: %w", name, err)
		}
		config.Buckets = append(config.Buckets, bucket)
	}
	return config, nil
}

var bucketName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

func parseBucket(name string, value any, directory string) (Bucket, error) {
	bucket := Bucket{Name: name, Timeout: 30 * time.Second, Requests: 64, MemoryBytes: 256 << 20}
	table, isTable := value.(map[string]any)
	if !isTable {
		return bucket, errors.New("this is not a table; put each bucket's keys below a line such as [bucket.corpus]")
	}
	if !bucketName.MatchString(name) {
		return bucket, errors.New("a name has at most 64 letters, digits and characters of '._-', and starts with a letter or digit")
	}
	if err := bucket.settings(directory).apply(table, new(Config).settings(""), "belongs before the first table"); err != nil {
		return bucket, err
	}
	if _, found := table["path-style"]; !found {
		bucket.PathStyle = bucket.Endpoint != ""
	}
	switch {
	case bucket.S3Bucket == "":
		return bucket, errors.New(`the key url is missing; add url = "s3://BUCKET/PREFIX"`)
	case bucket.Anonymous && (bucket.CredentialsFile != "" || bucket.Profile != "" || bucket.InstanceMetadata):
		return bucket, errors.New("anonymous excludes credentials-file, profile and instance-metadata")
	case bucket.InstanceMetadata && bucket.CredentialsFile != "":
		return bucket, errors.New("instance-metadata excludes credentials-file")
	case bucket.Anonymous && bucket.RequesterPays:
		return bucket, errors.New("requester-pays needs credentials; remove anonymous")
	case bucket.SSEKMSKeyID != "" && !strings.HasPrefix(bucket.SSE, "aws:kms"):
		return bucket, errors.New(`sse-kms-key-id needs sse = "aws:kms" or "aws:kms:dsse"`)
	}
	return bucket, nil
}

// A key of `others` is in the wrong place, and `advice` names the right one.
func (s settings) apply(table map[string]any, others settings, advice string) error {
	for _, key := range slices.Sorted(maps.Keys(table)) {
		usual := strings.ReplaceAll(strings.ToLower(key), "_", "-")
		_, isTable := table[key].(map[string]any)
		switch {
		case s[key] != nil:
		case s[usual] != nil:
			return fmt.Errorf("unknown key '%s'; write %s", key, usual)
		case others[usual] != nil:
			return fmt.Errorf("the key %s %s", usual, advice)
		case strings.Contains(usual, "secret") || strings.Contains(usual, "access-key"):
			return fmt.Errorf("unknown key '%s'; put credentials into a file of their own, and name it with credentials-file", key)
		case isTable:
			return fmt.Errorf(`unknown table '%s'; write [bucket.NAME], or [bucket."NAME"] if the name has a dot`, key)
		default:
			return fmt.Errorf("unknown key '%s'; the keys are %s", key, strings.Join(slices.Sorted(maps.Keys(s)), ", "))
		}
		text := fmt.Sprint(table[key])
		switch value := table[key].(type) {
		case string, bool, int64:
		case float64:
			text = strconv.FormatFloat(value, 'f', -1, 64) // without an exponent
		default:
			return fmt.Errorf("%s: the value must be a string, a number, true or false", key)
		}
		if err := s[key](strings.TrimSpace(text)); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}

// FileSystem returns the FSNAME of the source.
func (c Config) FileSystem() string { return c.Source[strings.LastIndex(c.Source, "/")+1:] }

// KeyFile returns the configured key, or the one that the manager would find, or nothing.
func (c Config) KeyFile() string {
	if c.Key != "" {
		return c.Key
	}
	directory := os.Getenv("TRAINFS_KEY_DIR")
	if directory == "" {
		directory = "/etc/trainfs"
	}
	for _, ending := range []string{".admin.key", ".key"} {
		path := filepath.Join(directory, c.FileSystem()+ending)
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
}
