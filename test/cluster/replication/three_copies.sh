# A new file system keeps three copies in three racks. Reads and writes survive a killed OSS, which is caught up
# when it returns. A read repairs a corrupt block.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
mount_options=node=node0,rack=rack0,nolocal_reads
start_racks 4

put 1M default
expect 3 "$tfs" getstripe --copies "$mnt/default"
expect 3 racks_of "$mnt/default"
expect 0 "$tfs" getstripe -i "$mnt/default" # the writer's node
put 1M corrupt

mkdir "$mnt/two"
"$tfs" setstripe --copies 2 "$mnt/two"
put 100K two/below/file
expect 2 "$tfs" getstripe --copies "$mnt/two/below/file"
expect 2 racks_of "$mnt/two/below/file"
rm -r "$mnt/two" "$WORK/model/two"

refused() { # PATTERN SETSTRIPE_OPTION...
  ! env -C "$mnt" "$tfs" setstripe "${@:2}" refused 2>"$WORK/error" || fail "setstripe ${*:2} was accepted"
  grep -Eq "$1" "$WORK/error" || fail "setstripe ${*:2}: $(cat "$WORK/error")"
}
refused '\b3\b' --copies 4
"$tfs" pool new pair "$mnt"
for ost in OST0000 OST0001; do "$tfs" pool add pair "$ost" "$mnt"; done
refused '\b2\b' --copies 3 -p pair

echo "-- the head is killed"
minicluster kill ost0
reads_back default
put_at 300000 1M default
put 200K new
reads_back default
is_degraded || fail "tfs health does not report the killed OSS"
minicluster start ost0
await_healthy
await_equal_replicas 3
[ "$(metric ost0 trainfs_ost_resync_received_bytes_total)" -gt 0 ] || fail "ost0 counts no resync"

echo "-- a bit flips in the nearest copy"
minicluster remount "$mnt" # the client would avoid ost0 for a while
object=$(replicas_of "$mnt/corrupt" ost0)
flip_bit "$object" 200000
is_repaired() { reads_back corrupt && cmp -s "$object" "$WORK/model/corrupt"; }
until_true 60 is_repaired
counts_repair() { for ost in 0 1 2 3; do metric "ost$ost" trainfs_ost_repaired_blocks_total; done | grep -v '^0$' >/dev/null; }
until_true 60 counts_repair
