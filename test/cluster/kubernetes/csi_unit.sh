# The Go tests of the CSI driver. Those of the store get a mount. The full form also fuzzes the parsers.
# shellcheck source=test/lib/harness/csi.sh
. "$ROOT/test/lib/harness/csi.sh"
start_cluster 1
TRAINFS_TEST_MOUNT=$mnt TRAINFS_TEST_TFS=$tfs go test -vet=off ./...
if [ "$TRAINFS_FORM" = full ]; then
  for target in FuzzID FuzzParameters FuzzLocate FuzzMountOptions FuzzConfig; do
    # With a duration in place of the count, Go can report its own deadline as a failure.
    go test -vet=off -run '^$' -fuzz "^$target\$" -fuzztime 50000x -parallel 1 ./internal/volume
  done
fi
