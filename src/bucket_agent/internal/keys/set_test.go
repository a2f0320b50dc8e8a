package keys

import (
	"strconv"
	"testing"
)

// The guard of a refresh compares two counts, so both must come from the same share of the keys.
func TestAFullSetCountsPresentAndMissingKeysAlike(t *testing.T) {
	const count = 100_000
	set := NewSet(count / 5)
	for i := range count {
		set.Add(strconv.Itoa(i))
	}
	set.Seal()
	claimed, lacking := 0, 0
	for i := range 2 * count {
		key := strconv.Itoa(i)
		if set.Claim(key) {
			claimed++
		} else if set.Lacks(key) {
			lacking++
		}
		if set.Claim(key) || i >= count && set.Has(key) {
			t.Fatalf("%s was claimed twice, or never added", key)
		}
	}
	if claimed == 0 || 5*claimed < 4*lacking || 5*lacking < 4*claimed {
		t.Errorf("%d keys are claimed, and %d are lacking", claimed, lacking)
	}
}
