# Tiers need feature level 5. A replicated file from before the tiers moves with all its copies. New files spill when their tier
# is full, and a tier above the high watermark is evicted down to the low one.
# Full only: it waits for several passes of the manager.
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It starts at feature level 4, on small OSTs.
mkdir -p "$cluster/ost0"
mount -t tmpfs -o size=64m trainfs-hot "$cluster/ost0" || skip "no tmpfs can be mounted"
after_stop+=("umount -l $cluster/ost0")
for ost in 1 2 3; do
  mkdir "$cluster/ost$ost"
  mount -t tmpfs -o size=256m trainfs-slow "$cluster/ost$ost"
  after_stop+=("umount -l $cluster/ost$ost")
done
up_options=(--feature-level 4 --racks 2)
start_cluster --manager 4
tiers_of() { "$tfs" heat_get "$@" | sed -n 's/^tier: //p' | sort | uniq -c | xargs; }

"$tfs" pool new nvme "$mnt"
"$tfs" pool add nvme OST0000 "$mnt"
"$tfs" pool new hdd "$mnt"
"$tfs" pool add hdd 'OST[1-3]' "$mnt"
printf '[tiers]\nhot = "nvme"\ncold = "hdd"\n[policy]\ndemote_below = 0\nmin_age = "1h"\n' >rules.toml
grep -q 'need feature level 5' <("$tfs" tier load rules.toml "$mnt" 2>&1) || fail "level 4 took the rules"
"$tfs" upgrade "$mnt" >/dev/null

head -c 6M /dev/urandom >data
"$tfs" setstripe --copies 3 -i 0 "$mnt/replicated"
cp data "$mnt/replicated"
grep -q "pool 'nvme' has storage nodes for only 1" <("$tfs" tier load rules.toml "$mnt" 2>&1) || fail "no warning about the copies"
expect "1 none" tiers_of "$mnt/replicated"
"$tfs" tier pin cold "$mnt/replicated"
"$tfs" set_param heat-hour-ms=600000 "$mnt" >/dev/null # a change of the configuration wakes the manager
expect_soon "1 cold" tiers_of "$mnt/replicated"
grep -q 'copies=3 pool=hdd' <(getfattr --only-values --absolute-names -n trainfs.layout "$mnt/replicated") || fail "copies were lost"

mkdir "$mnt/new"
for number in {10..22}; do cp data "$mnt/new/$number"; done
expect "1 hot" tiers_of "$mnt/new/10"
expect "1 cold" tiers_of "$mnt/new/22"
"$tfs" set_param heat-hour-ms=1000 "$mnt" >/dev/null
hot_fill_is_near_low_watermark() {
  "$tfs" tier status --json "$mnt" | python3 -c '
import json, sys
hot = json.load(sys.stdin)["tiers"][0]
sys.exit(not 0.6 < hot["used_bytes"] / hot["total_bytes"] <= 0.75)'
}
until_true 60 hot_fill_is_near_low_watermark
for file in "$mnt"/new/* "$mnt/replicated"; do cmp data "$file"; done
