# The manager encodes a cluster that is 85% full, while recovery checkpoints keep the old replicas. A writer meanwhile sees
# no error.
# Full only: it needs restic, and fills seven OSTs.
# Time limit: 1200 s
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
# shellcheck source=test/lib/harness/rebalancing.sh
. "$ROOT/test/lib/harness/rebalancing.sh"
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
small_osts 256 {0..6}
start_nodes 7
fill_percent() { df --output=used,size "$cluster"/ost[0-6] | awk 'NR > 1 { used += $1; size += $2 } END { print int(100 * used / size) }'; }

mkdir "$mnt/cold" "$mnt/job"
"$tfs" setstripe --parity 4+2 -c -1 -S 256K --copies 3 "$mnt/cold"
count=0
while (($(fill_percent) < 85)); do
  count=$((count + 1))
  put 16M cold/$count
done
echo "$count files fill $(fill_percent)%"

fast_repository nas
printf 'source = "%s"\n[destination.nas]\npath = "%s"\n' "$mnt" "$WORK/nas" >"$policy"
backup run --class metadata
checkpoints() { sleep 5 && backup run --class metadata; }
head -c 1M /dev/urandom >checkpoint
writer() { dd if=checkpoint of="$mnt/job/new" bs=1M conv=fsync status=none && mv "$mnt/job/new" "$mnt/job/last" && sleep 0.1; }
start_load checkpoints
start_load writer
loads_go_on

"$tfs" set_param parity-after=1 "$mnt"
all_are_encoded() {
  has_rounds writer 0
  has_rounds checkpoints 0
  sleep 1
  [ "$("$tfs" find "$mnt/cold" -type f --parity 4+2 | wc -l)" = $count ]
}
until_true 600 all_are_encoded
loads_go_on
stop_loads

for number in $(seq $count); do await_encoded "cold/$number"; done
within "stored" "$(stored_bytes)" $((count * 16 * mib)) 149 154
cmp checkpoint "$mnt/job/last"
all_reads_back
fsck_is_clean
