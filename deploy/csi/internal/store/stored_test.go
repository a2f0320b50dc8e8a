package store

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

// A record of version 1. It never changes: every later driver must read it.
const storedSnapshot = `{"name":"snapshot-1","tree":"csi-snapshot-1.ABCD2345","volume":"pvc-1","project":1073741831,
"settings":{"mode":504,"uid":1000,"gid":100},"sizeBytes":104857600,"created":"2026-12-31T16:00:00Z","object":"team/before-run"}`

func TestStoredSnapshotOpens(t *testing.T) {
	decoder := json.NewDecoder(strings.NewReader(storedSnapshot))
	decoder.DisallowUnknownFields()
	var found Snapshot
	if err := decoder.Decode(&found); err != nil {
		t.Fatal(err)
	}
	if !treeName.MatchString(found.Tree) || found.Project != projectFirst+7 || found.Settings.Mode != 0o770 ||
		found.SizeBytes != 100<<20 || !found.Created.Equal(time.Date(2026, 12, 31, 16, 0, 0, 0, time.UTC)) {
		t.Errorf("misread: %+v", found)
	}
	if first := found.places()[0]; first != "volumes/pvc-1" {
		t.Errorf("its volume is searched in %s", first)
	}
}
