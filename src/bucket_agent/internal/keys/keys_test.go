package keys

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
)

var badKeys = []string{"/a", "a//b", "a//", ".", "a/../b", "../", "a/.snapshots/b", "a\x00b", "\xff",
	strings.Repeat("n", 256), strings.Repeat("a/", 513)}

func TestToPath(t *testing.T) {
	for _, key := range badKeys {
		if _, err := ToPath(key); err == nil {
			t.Errorf("%q is accepted", key)
		}
	}
	for _, key := range []string{"a", "a/", "a/b", "...", " ", "a\n\\é", ".snapshots2", strings.Repeat("n", 255)} {
		if _, err := ToPath(key); err != nil {
			t.Errorf("%q: %v", key, err)
		}
	}
}

// A path gives its key back, and stays below the linked directory.
func FuzzToPath(f *testing.F) {
	for _, key := range append(badKeys, "a/b", "a/") {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		found, err := ToPath(key)
		if err != nil || key == "" {
			return
		}
		joined := strings.Join(append(found.Directories, found.Name), "/")
		if joined != key || path.Join("/top", key) != "/top/"+strings.TrimSuffix(key, "/") ||
			strings.Contains("/"+key+"/", "/.snapshots/") || strings.Contains(key, "\x00") {
			t.Fatalf("%q becomes %q", key, found)
		}
	})
}

func FuzzShadows(f *testing.F) {
	f.Add("a,a.txt,a.txt!,a.txt/c,a/b,a0,b,b/,c,c-d,d/e,d/e/f")
	f.Fuzz(func(t *testing.T, list string) {
		all := slices.Compact(slices.Sorted(strings.SplitSeq(list, ",")))
		var emitted []string
		shadows := Shadows[string]{Emit: func(key string, isShadowed bool) {
			emitted = append(emitted, key)
			if isShadowed != slices.ContainsFunc(all, func(other string) bool { return strings.HasPrefix(other, key+"/") }) {
				t.Errorf("%q: shadowed is %v", key, isShadowed)
			}
		}}
		for _, key := range all {
			shadows.Add(key, key)
		}
		shadows.Flush()
		if slices.Sort(emitted); !slices.Equal(emitted, all) {
			t.Fatalf("emitted %q of %q", emitted, all)
		}
	})
}

func TestFullSetNeverLacksAnAddedKey(t *testing.T) {
	set := NewSet(1000)
	for i := range 10000 {
		set.Add(fmt.Sprint("added", i))
	}
	set.Seal()
	lacking := 0
	for i := range 10000 {
		if set.Lacks(fmt.Sprint("added", i)) {
			t.Fatalf("key %d is lacking", i)
		}
		if set.Lacks(fmt.Sprint("other", i)) {
			lacking++
		}
	}
	if len(set.hashes) > 1000 || set.Share() != 16 || lacking < 400 {
		t.Fatalf("%d hashes, a share of 1/%d, %d keys lacking", len(set.hashes), set.Share(), lacking)
	}
}
