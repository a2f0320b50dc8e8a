# A leader whose clock jumps is outvoted, and health names it. If all clocks jump and return, file times return too, also
# in a store that was left ahead at feature level 7, and nothing has been removed.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without manager # It has no part in this.
# shellcheck source=test/lib/harness/clocks.sh
. "$ROOT/test/lib/harness/clocks.sh"
up_options=(--feature-level 7)
start_cluster 3
use_stepped_clocks
mapfile -t all < <(servers)
check_right() { is_dated 0 "$@" || fail "wrong times: $(stat -c '%n %y %z' "$@")"; }
mdt_is_ahead() { is_dated "$1" "$(mktemp -d -p "$mnt")"; } # YEARS
count_elections() { mds_log | grep -c "info: serving "; }
skewed() {
  { "$tfs" health --json "$mnt" || true; } | python3 -c '
import json, sys
for each in json.load(sys.stdin)[0]["findings"]:
    if each["kind"] == "clock_skew":
        print(each["severity"], each["target"].split()[-1], each["cause"])'
}
"$tfs" changelog_register -u indexer "$mnt"
make_key leaked --role client --expires 30d >/dev/null
"$tfs" key revoke leaked "$mnt"

echo "-- one clock"
first=$(await_leader)
address=$(address_of "$first")
for years in -1 1; do
  set_clocks $((years * year)) "$first"
  mkdir "$mnt/one$years"
  check_right "$mnt" "$mnt/one$years"
done
expect_soon "degraded $address its clock is 365 days ahead of the other nodes" skewed
set_clocks 0 "$first"
set_clocks $((-year)) ost1
expect_soon "degraded (OST0001) its clock is 365 days behind the other nodes" skewed
set_clocks 0 ost1
expect_soon "" skewed

echo "-- all clocks"
elections=$(count_elections)
set_clocks "$year" "${all[@]}"
until_true 60 mdt_is_ahead 1
mkdir "$mnt/directory"
"$tfs" setstripe -E 64K -L mdt -E -1 "$mnt/on_mdt"
"$tfs" setstripe -c 1 "$mnt/on_ost"
touch "$mnt/mode"
# These two make the leader look for expired keys and idle changelog users.
make_key other --role client >/dev/null
"$tfs" changelog_deregister "$mnt" "$("$tfs" changelog_register -n "$mnt")"
set_clocks 0 "${all[@]}"
if [ "$(count_elections)" = "$elections" ]; then
  is_kept() { grep -q leaked <("$tfs" key list "$mnt"); }
  until_true 60 is_kept
  "$tfs" changelog_clear "$mnt" cl1 0
else
  skip_part "a leader that was elected after the jump does not delay removals"
fi
mdt_is_ahead 1 || fail "the time went back at a level that older replicas support"

echo "-- the upgrade repairs the store"
until_true 60 "$tfs" mds transfer "$mnt"
until_true 60 "$tfs" upgrade "$mnt"
until_true 60 mdt_is_ahead 0
touch "$mnt/directory/new"
for file in on_mdt on_ost; do echo data | dd of="$mnt/$file" conv=notrunc,fsync status=none; done
check_right "$mnt" "$mnt"/{directory,directory/new,on_mdt,on_ost}
is_dated 1 "$mnt/mode" || fail "a file has changed by itself"
chmod 600 "$mnt/mode"
expect 600 stat -c %a "$mnt/mode"
