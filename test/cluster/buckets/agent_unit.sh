# The Go tests of the bucket agent. The full form also fuzzes the keys and the configuration.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
go() { "$ROOT/deploy/go" -C "$ROOT/src/bucket_agent" "$@"; }
unset "${!AWS_@}"
export AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
go test -vet=off ./internal/...
if [ "$TRAINFS_FORM" = full ]; then
  for target in keys.FuzzToPath keys.FuzzShadows config.FuzzParse; do
    # With a duration in place of the count, Go can report its own deadline as a failure.
    go test -vet=off -run '^$' -fuzz "^${target#*.}\$" -fuzztime 50000x -parallel 1 "./internal/${target%.*}"
  done
fi
