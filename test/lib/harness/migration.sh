# Helpers for the tests of tfs migrate and tfs mirror. Source this after test/cluster/lib.sh.
# shellcheck shell=bash disable=SC2154
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"

# summary ARGUMENT...: runs tfs migrate, and prints "MOVED SKIPPED FAILURES".
summary() {
  "$tfs" migrate --json "$@" |
    sed -E 's/.*"failures":([0-9]+),.*"files_moved":([0-9]+),.*"files_skipped":([0-9]+).*/\2 \3 \1/'
}

# refused STATUS PATTERN COMMAND...: the command exits with that status, and its message matches.
refused() {
  local status=0 said
  said=$("${@:3}" 2>&1) || status=$?
  [ $status = "$1" ] || fail "${*:3}: exit status $status, not $1: $said"
  grep -q -- "$2" <<<"$said" || fail "${*:3}: does not say '$2': $said"
}

layout_of() { getfattr --absolute-names --only-values -n trainfs.layout "$1"; }
object_count() { replicas_of "$1" | wc -l; }

# fsck_is_clean: also finds no leaked object.
fsck_is_clean() { "$tfs" fsck "$mnt" >"$WORK/fsck" 2>&1 || fail "tfs fsck: $(cat "$WORK/fsck")"; }

# An OSS that serves metrics takes up to two seconds for a clean shutdown, so the short forms skip that.
kill_osts() { minicluster kill ost; }
[ "$TRAINFS_FORM" = full ] || at_exit+=(kill_osts)
