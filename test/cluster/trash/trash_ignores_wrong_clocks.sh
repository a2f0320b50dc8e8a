# An entry has the time of the MDS, not that of its client. It does not expire because the clocks of all servers jump.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_keeps write-behind # A queued change has the time of its client.
cluster_without all        # A leader that is elected after a jump would not know of it.
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
# shellcheck source=test/lib/harness/clocks.sh
. "$ROOT/test/lib/harness/clocks.sh"
start_with_trash 2
use_stepped_clocks
mapfile -t all < <(servers)

echo "-- the client's clock"
for years in -1 1; do
  set_clocks $((years * year)) client0
  mkdir "$mnt/tree$years"
  touch "$mnt/tree$years"/{1..20}
  rm -r "$mnt/tree$years"
  expect 20 removals files "$mnt/tree$years" --since 1h
  expect "" removals files "$mnt/tree$years" --since "@$((EPOCHSECONDS + 3600))"
done
set_clocks 0 client0

echo "-- the clocks of all servers"
set_write_behind 0 "$mnt" # The MDS then dates new directories.
mdt_is_ahead() { is_dated "$1" "$(mktemp -d -p "$mnt")"; } # YEARS
set_clocks "$year" "${all[@]}"
until_true 60 mdt_is_ahead 1
"$tfs" set_param trash=23h "$mnt"
sleep 3 # No event shows that the leader has looked for expired entries.
set_clocks 0 "${all[@]}"
for years in -1 1; do expect "0 20 1" outcome restore "$mnt/tree$years"; done
