package config

import (
	"os"
	"strings"
	"testing"
	"time"
)

const least = "[bucket.a]\nurl = 's3://b'\n"

func TestSpellings(t *testing.T) {
	config, err := Parse([]byte("\uFEFFsource = 'm1,m2:/fs/'\r\nhigh-watermark = '90 %'\r\nlog-level = 'WARN'\r\nmetrics-listen = '*:1'\r\n"+`
[bucket.a]
url = " S3://b/x y/z "
endpoint = "s3.example.org:9000/"
credentials-file = "keys"
export = "Yes"
requests = "0x10"
memory = "1.5 GiB"
timeout = 1.5
refresh-every = "1d 30min"`), "/etc")
	if err != nil {
		t.Fatal(err)
	}
	wanted := Bucket{Name: "a", S3Bucket: "b", Prefix: "x y/z/", Endpoint: "https://s3.example.org:9000", PathStyle: true,
		CredentialsFile: "/etc/keys", Export: true, Requests: 16, MemoryBytes: 1536 << 20, Timeout: 1500 * time.Millisecond,
		RefreshEvery: 24*time.Hour + 30*time.Minute}
	if config.Buckets[0] != wanted || config.FileSystem() != "fs" || config.LowWatermark != 80 ||
		config.LogLevel != "warning" || config.MetricsListen != ":1" {
		t.Fatalf("%+v", config)
	}
}

var mistakes = map[string]string{
	"":                                     "there must be 1 to 256 tables",
	"[bucket]\nurl = 's3://b'":             "not a table",
	"[[bucket]]":                           "must be a table",
	"[buckets.a]":                          "unknown table 'buckets'",
	"[bucket.a]":                           "url is missing",
	"[bucket.'a b']":                       "a name has at most",
	"[bucket.a]\nurl = s3://b":             "line 2",
	"[bucket.a]\nurl = 'https://b/c'":      "belongs in the key endpoint",
	"[bucket.a]\nurl = 's3://u:hunter2@b'": "the name after s3://",
	"[bucket.a]\nurl = 's3://b/*'":         "wildcard",
	"[bucket.a]\nurl = 's3://b/*.tar'":     "wildcard",
	"high-watermark = 1.0\n" + least:       "not a percentage",
	"url = 's3://b'":                       "belongs in a table",
	"high-watermark = 0.85\n" + least:      "not a percentage",
	"low-watermark = 85\n" + least:         "must be below",
	"source = 'm:/fs/dir'\n" + least:       "without a directory",
	least + "source = 'm:/fs'":             "belongs before the first table",
	least + "refresh_every = '1h'":         "write refresh-every",
	least + "url = 's3://c'":               "line 3, column 1: key url is already defined; remove one",
	least + "export = True":                "lower case",
	least + "# caf\xe9":                    "save the file as UTF-8",
	least + "memory = 1e6":                 `"1000000" is out of range`,
	least + "sse = true":                   "not one of AES256",
	least + "sse-kms-key-id = 'k'":         "needs sse =",
	least + "sse-kms-key-id = 'a b'":       "no spaces",
	least + "requests = 0":                 "out of range",
	least + "memory = 512":                 "out of range",
	least + "timeout = '1 fortnight'":      "not a duration",
	least + "export = []":                  "must be a string",
	least + "secret-key = 'hunter2'":       "credentials-file",
	least + "secret-key = hunter2":         "line 3",
	least + "endpoint = 'u:hunter2@host'":  "without a user",
	least + "anonymous = 1\nprofile = 'a'": "excludes",
	"\xff\xfe[\x00":                        "UTF-16",
}

func TestMistakes(t *testing.T) {
	for text, wanted := range mistakes {
		_, err := Parse([]byte(text), "/")
		if err == nil || !strings.Contains(err.Error(), wanted) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, wanted %q", text, err, wanted)
		}
	}
}

func TestManualHasEveryKey(t *testing.T) {
	page, err := os.ReadFile("../../../../man/trainfs-bucket-agent.8")
	if err != nil {
		t.Fatal(err)
	}
	for _, table := range []settings{new(Config).settings(""), new(Bucket).settings("")} {
		for key := range table {
			if !strings.Contains(string(page), `\fB`+strings.ReplaceAll(key, "-", `\-`)+`\fR`) {
				t.Errorf("the manual lacks %s", key)
			}
		}
	}
	if _, err := Load("../../../../systemd/bucket-agent.toml.in", nil); err != nil {
		t.Error(err)
	}
}

func FuzzParse(f *testing.F) {
	for text := range mistakes {
		f.Add([]byte(text))
	}
	f.Add([]byte(least + "memory = '1G'\ntimeout = '1m30s'"))
	f.Fuzz(func(t *testing.T, text []byte) {
		config, err := Parse(text, "/")
		for _, bucket := range config.Buckets {
			if err == nil && (bucket.Requests < 1 || bucket.Timeout <= 0 || bucket.MemoryBytes <= 0 || !strings.HasSuffix(bucket.URL(), "/")) {
				t.Fatalf("%+v", bucket)
			}
		}
	})
}
