package store

import (
	"os"
	"sync"
	"syscall"
	"testing"

	"trainfs/deploy/csi/internal/tfs"
	"trainfs/deploy/csi/internal/volume"
)

// newStore returns a store in a directory of its own, as another cluster would have. It draws the
// projects in order, so that all stores collide.
func newStore(t *testing.T) *Store {
	mountPoint := os.Getenv("TRAINFS_TEST_MOUNT")
	if mountPoint == "" {
		t.Skip("this needs a mount; run tools/test --only csi_unit")
	}
	directory, err := os.MkdirTemp(mountPoint, "store")
	check(t, err)
	root, err := os.OpenRoot(directory)
	check(t, err)
	next := uint32(projectFirst)
	store := &Store{
		root: root, directory: directory, mountPoint: mountPoint,
		tool:        tfs.Tool{Program: os.Getenv("TRAINFS_TEST_TFS"), KeyFile: os.Getenv("TRAINFS_KEY")},
		drawProject: func() uint32 { next++; return next - 1 },
	}
	t.Cleanup(store.Close)
	check(t, store.prepare(true))
	return store
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestStoresThatDrawTheSameProjectsGetDifferentOnes(t *testing.T) {
	stores := []*Store{newStore(t), newStore(t), newStore(t)}
	// An administrator has given the first project a limit, and the second a directory.
	tool, mountPoint := stores[0].tool, stores[0].mountPoint
	check(t, tool.SetLimit(t.Context(), mountPoint, projectFirst, 5<<20))
	directory, err := os.Open(newStore(t).directory)
	check(t, err)
	defer directory.Close()
	check(t, tool.SetProject(t.Context(), directory, projectFirst+1))

	var group sync.WaitGroup
	for i, store := range stores {
		// After four common draws each store has its own, or all could give way to each other for ever.
		draw := store.drawProject
		store.drawProject = func() uint32 {
			project := draw()
			if project >= projectFirst+4 {
				project += uint32(100 * i)
			}
			return project
		}
		group.Go(func() {
			if _, err := store.Create(t.Context(), "a", volume.Parameters{}, volume.Capacity{RequiredBytes: 1 << 20}); err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()

	taken := map[uint32]bool{projectFirst: true, projectFirst + 1: true}
	for _, store := range stores {
		found, err := store.find("a")
		check(t, err)
		if taken[found.Project] {
			t.Errorf("project %d has two owners", found.Project)
		}
		taken[found.Project] = true
	}
	quota, err := tool.Quota(t.Context(), mountPoint, projectFirst)
	if err != nil || quota != (tfs.Quota{Bytes: tfs.Usage{HardLimit: 5 << 20}}) {
		t.Errorf("the administrator's project has changed: %+v, %v", quota, err)
	}
}

func TestLockingNeedsNoFreeSpace(t *testing.T) {
	if os.Getenv("TRAINFS_TEST_MOUNT") == "" {
		t.Skip("csi_unit.sh runs this test, as root")
	}
	full := t.TempDir()
	check(t, syscall.Mount("full", full, "tmpfs", 0, "nr_inodes=1"))
	defer func() { check(t, syscall.Unmount(full, syscall.MNT_DETACH)) }()
	root, err := os.OpenRoot(full)
	check(t, err)
	defer root.Close()
	check(t, (&Store{root: root}).Delete(t.Context(), "a"))
	if _, err := root.Lstat(lockFile); err == nil {
		t.Error("the file system was not full")
	}
}
