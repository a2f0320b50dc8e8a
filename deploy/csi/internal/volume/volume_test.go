package volume

import (
	"math"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"
)

var oneFileSystem = Config{map[string]FileSystem{"main": {Name: "main", Source: "mds1:/trainfs", Directory: "/k8s"}}}

func someOptions() ([]string, error) {
	return []string{"soft", "stream", "threads", "memory_cache", "job_var"}, nil
}

func wantError(t *testing.T, input any, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Errorf("%q: got error %v, want one with %q", input, err, part)
	}
}

func TestParameters(t *testing.T) {
	got, err := ParseParameters(map[string]string{
		"fileSystem": "main", "stripeCount": "-1", "stripeSize": "1M", "copies": " 2 ", "pool": "fast",
		"mode": "0770", "uid": "010", "gid": "4294967294",
		"csi.storage.k8s.io/pvc/name": "data", "csi.storage.k8s.io/pvc/namespace": "vision",
	})
	want := Parameters{FileSystem: "main", Settings: Settings{Layout{-1, 1 << 20, 2, "fast"}, 0o770, 10, math.MaxUint32 - 1},
		Claim: "vision/data", hasMode: true, hasUID: true, hasGID: true}
	if err != nil || got != want {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	for _, size := range []string{"4M", "4m", "4Mi", "4MiB", "4 MB", "4096k", "4194304"} {
		if got, good := parseStripeSize(size); !good || got != 4<<20 {
			t.Errorf("stripe size %q: got %d, %t", size, got, good)
		}
	}
	for key, values := range map[string][]string{
		"fileSystem":  {""},
		"stripeCount": {"", "0", "-2", "2001", "1.5", "0x10"},
		"stripeSize":  {"0", "64", "100K", "5G", "1.5M", "-1M", "9999999999G"},
		"copies":      {"0", "4", "two"},
		"pool":        {"", "a b", "a/b", "sixteen-letters-"},
		"mode":        {"", "888", "17777", "rwx"},
		"uid":         {"-1", "4294967295", "alice"},
		"stripecount": {"1"},

		"cloneConsistency": {"", "true"},
	} {
		for _, value := range values {
			_, err := ParseParameters(map[string]string{key: value})
			wantError(t, value, err, key)
		}
	}
}

func TestCapacity(t *testing.T) {
	for capacity, want := range map[Capacity]int64{
		{0, 0}: 1 << 30, {1, 0}: 1024, {1e9, 0}: 1_000_000_512, {0, 5000}: 4096, {2048, 2048}: 2048,
		{0, 1}: 0, {1025, 2047}: 0, {4096, 1024}: 0, {-1, 0}: 0, {math.MaxInt64, 0}: 0,
	} {
		if got, err := capacity.Choose(); got != want || (err == nil) != (want != 0) {
			t.Errorf("%+v: got %d, %v; want %d", capacity, got, err, want)
		}
	}
}

func TestConfig(t *testing.T) {
	config, err := parseConfig([]byte("\uFEFF"+`{"fileSystems": {"a": {"source": "[::1]:7171,mds2:/fs/"}}}`+"\r\n"), someOptions)
	want := FileSystem{Name: "a", Source: "[::1]:7171,mds2:/fs", Directory: "/kubernetes"}
	if got, _ := config.Find(""); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	for entries, part := range map[string]string{
		``:                                "no entry",
		`}} {`:                            "text follows",
		`"A": {"source": "m:/fs"}`:        "lowercase",
		`"a": {"sources": "m:/fs"}`:       "unknown field",
		`"a": {"source": "m:/fs/dir"}`:    "without a directory",
		`"a": {"source": "-okey=x,m:/f"}`: "must have the form",
		`"a": {"source": "m:/fs", "directory": "/a/../b"}`:    `".."`,
		`"a": {"source": "m:/fs", "mountOptions": ["key=x"]}`: "not available",
	} {
		_, err := parseConfig([]byte(`{"fileSystems": {`+entries+`}}`), someOptions)
		wantError(t, entries, err, part)
	}
}

func TestLocate(t *testing.T) {
	got, err := oneFileSystem.Locate("trainfs1:main:pvc-1", map[string]string{"storage.kubernetes.io/csiProvisionerIdentity": "x"})
	if err != nil || got.Path != "/k8s/volumes/pvc-1/data" {
		t.Errorf("got %+v, %v", got, err)
	}
	if got, err = oneFileSystem.Locate("any", map[string]string{"path": "a//b/./"}); err != nil || got.Path != "/a/b" {
		t.Errorf("got %+v, %v", got, err)
	}
	for part, attributes := range map[string]map[string]string{
		"needs the attribute path": {},
		"a path has":               {"path": ""},
		"unknown volume attribute": {"path": "/a", "readOnly": "true"},
		"which has: main":          {"path": "/a", "fileSystem": "other"},
	} {
		_, err := oneFileSystem.Locate("any", attributes)
		wantError(t, attributes, err, part)
	}
	_, err = oneFileSystem.Locate("trainfs1:main:a", map[string]string{"path": "/a"})
	wantError(t, "an ID and a path", err, "is a provisioned volume")
}

func TestMountOptions(t *testing.T) {
	got, err := ParseMountOptions([]string{"ro, noatime", "suid", "memory_cache=10%,rw,noexec", "job_var=RUN_NAME:JOB"}, someOptions)
	want := MountOptions{BindFlags{SUID: true, NoExec: true}, []string{"noatime", "memory_cache=10%", "job_var=RUN_NAME:JOB"}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	for _, option := range []string{"soft,key=/a", "remount", "uring=on", "ro=1", `stream="a"`, strings.Repeat("soft,", 65)} {
		_, err := ParseMountOptions([]string{option}, someOptions)
		wantError(t, option, err, "mount option")
	}
}

func FuzzID(f *testing.F) {
	for _, seed := range []string{"pvc-1", "", "..", "a/b", "trainfs1:main:a", "trainfs1:main:../a", "trainfs-snap1:main:a", "a\n", strings.Repeat("a", 200)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		made := NewID(strings.Repeat("f", 32), text)
		if back, good := ParseID(made.String()); !good || back != made || len(made.String()) > 128 {
			t.Errorf("%q does not survive a round trip", made)
		}
		if id, good := ParseID(text); good && (id.String() != text || id.Name == "" || strings.ContainsAny(id.Name, "/.\x00\n")) {
			t.Errorf("%q was accepted as %+v", text, id)
		}
		snapshot := NewSnapshotID(made.FileSystem, text)
		if back, good := ParseSnapshotID(snapshot.String()); !good || back != snapshot || len(snapshot.String()) > 128 {
			t.Errorf("%q does not survive a round trip", snapshot)
		}
		_, isVolume := ParseID(text)
		if id, good := ParseSnapshotID(text); good && (isVolume || id.String() != text || strings.ContainsAny(id.Name, "/.\x00\n")) {
			t.Errorf("%q was accepted as the snapshot %+v", text, id)
		}
	})
}

func FuzzLocate(f *testing.F) {
	f.Add("a", "path", "/a/../../b")
	f.Add("a", "path", "a//b/")
	f.Add("trainfs1:main:a", "csi.storage.k8s.io/pod.name", "b")
	f.Fuzz(func(t *testing.T, id, key, value string) {
		got, err := oneFileSystem.Locate(id, map[string]string{key: value})
		if err == nil && (got.Path != path.Clean("/"+got.Path) || strings.ContainsRune(got.Path, 0) ||
			(key != "path" && path.Dir(path.Dir(got.Path)) != "/k8s/volumes")) {
			t.Errorf("got the path %q", got.Path)
		}
	})
}

func FuzzParameters(f *testing.F) {
	for _, key := range []string{"stripeCount", "stripeSize", "copies", "pool", "mode", "uid", "consistency"} {
		f.Add(key, "2")
		f.Add(key, "64Ki")
	}
	f.Add("stripeSize", "64\u212a") // The Kelvin sign matches "k" when case is ignored.
	f.Fuzz(func(t *testing.T, key, value string) {
		got, err := ParseParameters(map[string]string{key: value})
		settings, layout := got.Settings, got.Settings.Layout
		if err == nil && (layout.StripeCount < -1 || layout.StripeCount > 2000 || layout.Copies < 0 || layout.Copies > 3 ||
			layout.StripeBytes < 0 || layout.StripeBytes > 4<<30 || layout.StripeBytes%65536 != 0 ||
			strings.ContainsAny(layout.Pool, " /=\x00\n") || settings.Mode > 0o7777 || settings.UID < 0 || settings.GID < 0) {
			t.Errorf("%s=%q was accepted as %+v", key, value, got)
		}
		if _, err := ParseSnapshotParameters(map[string]string{key: value}); err == nil && key != "consistency" && !isFromKubernetes(key) {
			t.Errorf("%s=%q was accepted for a snapshot", key, value)
		}
	})
}

func FuzzMountOptions(f *testing.F) {
	f.Add("ro,soft, threads=4")
	f.Add(`stream="a,key=b"`)
	f.Fuzz(func(t *testing.T, text string) {
		names, _ := someOptions()
		got, _ := ParseMountOptions([]string{text}, someOptions)
		for _, option := range got.Client {
			if name, _, _ := strings.Cut(option, "="); !slices.Contains(slices.Concat(genericOptions, names), name) || strings.ContainsAny(option, ",\"\\/ \n\x00") {
				t.Errorf("%q reaches the client", option)
			}
		}
	})
}

func FuzzConfig(f *testing.F) {
	f.Add([]byte(`{"fileSystems": {"a": {"source": "m:/fs", "directory": "d/", "mountOptions": ["soft"]}}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		config, _ := parseConfig(text, someOptions)
		for name, entry := range config.FileSystems {
			if _, good := ParseID(NewID(name, "a").String()); !good || !path.IsAbs(entry.Directory) || entry.Source[0] == '-' {
				t.Errorf("%+v was accepted", entry)
			}
		}
	})
}
