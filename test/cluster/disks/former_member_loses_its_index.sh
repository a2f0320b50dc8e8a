# An OST loses its whole index, and is replaced in its chains before it returns. It releases its replicas all the same, and no intact
# file is reported as corrupt. Only the replica of a file that was removed meanwhile needs fsck.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
cluster_without mds-replicas manager # Only an OSS fails.
start_racks 4
"$tfs" set_param scrub-rate=1G chains-per-ost=1 "$mnt"
for name in kept removed; do
  until_true 60 "$tfs" setstripe --copies 3 -c 1 -i 0 "$mnt/$name"
  put_at 0 300K $name
done
await_settled
kept=$(replicas_of "$mnt/kept" ost0) removed=$(replicas_of "$mnt/removed" ost0)

minicluster stop ost0
rm "$cluster"/ost0/index/{data.mdb,marks}
rm "$mnt/removed" "$WORK/model/removed"
is_only_on_ost0() { [ "$(find "$cluster"/ost*/objects -name "${removed##*/}")" = "$removed" ]; }
until_true 60 is_only_on_ost0
"$tfs" set_param rebuild-after=1 "$mnt"
until_true 120 chains_are_healthy
await_settled # Until then, the members list the removed object too.
minicluster start ost0

until_true 60 grep -q "scrub finished" "$cluster/log/ost0.log"
grep -q "scrub finished.* 1 corrupt" "$cluster/log/ost0.log" || fail "the first scrub: $(grep scrub "$cluster/log/ost0.log")"
until_true 60 test ! -e "$kept"
fails_with "${removed##*/}" "$tfs" fsck "$mnt"
"$tfs" fsck --repair "$mnt" || true
"$tfs" fsck "$mnt"
"$tfs" scrub start --wait "$mnt"
await_healthy
await_equal_replicas 3
all_reads_back
