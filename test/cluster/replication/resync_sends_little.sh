# An OST that missed 1% of the writes is sent less than 3% of its data.
# Full only: it writes 900 MB; three_copies checks that a resync happens.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
seeded
start_racks 3
for number in 1 2 3 4; do put 64M "large$number"; done
for number in $(seq 200); do put 200K "small$number"; done
await_settled

minicluster kill ost1
block=65536
for _ in $(seq 40); do put_at $((RANDOM % 1024 * block)) $block "large$((RANDOM % 4 + 1))"; done
put 200K small1
put 200K new
missed=$((40 * block + 2 * 200 * 1024))
await_settled
minicluster start ost1
await_healthy
await_equal_replicas 3

stored=$(find "$cluster/ost1/objects" -type f -printf '%s\n' | awk '{ sum += $1 } END { print sum }')
received=$(metric ost1 trainfs_ost_resync_received_bytes_total)
sent=$(($(metric ost0 trainfs_ost_resync_sent_bytes_total) + $(metric ost2 trainfs_ost_resync_sent_bytes_total)))
awk -v stored="$stored" -v missed=$missed -v sent="$sent" 'BEGIN {
  printf "ost1 stores %d bytes, missed %.2f%% and was sent %.2f%%\n", stored, 100 * missed / stored, 100 * sent / stored }'
for bytes in "$sent" "$received"; do
  ((bytes >= missed / 2)) || fail "the metrics count only $bytes of $missed missed bytes"
  ((bytes * 100 < stored * 3)) || fail "the resync moved $bytes of $stored bytes"
done
for name in ost0 ost2; do minicluster kill $name; done
all_reads_back
