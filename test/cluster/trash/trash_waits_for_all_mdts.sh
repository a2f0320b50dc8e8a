# An OST is short of space, and a job's files take most of it. The job's MDT cannot see or free them yet, and a user on MDT0
# loses nothing meanwhile.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/own_servers.sh
. "$ROOT/test/lib/harness/own_servers.sh"
cluster_without mds-replicas manager # It blocks the port of one MDS.
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
# shellcheck source=test/lib/harness/rebalancing.sh
. "$ROOT/test/lib/harness/rebalancing.sh"
cluster_has copies || skip "the job's files must have a copy on every OST"
# Rules that come after the local table have no effect on loopback.
{ ip rule add pref 100 lookup local && ip rule del pref 0 && ip rule add pref 1 ipproto tcp dport 1 prohibit; } ||
  skip "this kernel cannot route by port"
ost_mib=128 margin_mib=25
keep_in_memory "$cluster"
small_osts $ost_mib 0 1 2
up_options=(--mdts 2 --ost-term 5)
start_with_trash 3
await_osts_of_mdt1 0 1 2
await_healthy

port_of() { { minicluster status || true; } | sed -n "s/^$1 .*127.0.0.1:\([0-9]*\).*/\1/p"; }
# The connections that the node has stay as they are.
refuse_connections() { # NODE
  local port source
  port=$(port_of "$1")
  for source in $(ss -Htn state established dport = ":$port" | awk '{sub(/.*:/, "", $3); print $3}'); do
    ip rule add pref 10 ipproto tcp sport "$source" lookup local
  done
  ip rule add pref 20 ipproto tcp dport "$port" prohibit
}
accept_connections() { ip rule del pref 20 && ip rule flush pref 10; }
free_mib() { df --output=avail -BM "$cluster/ost2" | tr -dc 0-9; }
has_margin() { [ "$(free_mib)" -ge $margin_mib ]; }
count_entries() { entries "$1" | wc -w; }

# An absence has no event to wait for. An MDT begins a round every second.
only_the_job_loses() {
  local before
  before=$(count_entries "$run")
  "$@"
  head -c $(($(free_mib) - margin_mib + 4))M /dev/zero >>"$cluster/ost2/ballast"
  sleep 4
  expect 0 count_lines 'purging entries from the trash early' "$cluster/log/mds0.log"
  accept_connections
  until_true 60 has_margin
  expect 17 count_entries "$dataset"
  [ "$(count_entries "$run")" -lt "$before" ] || fail "the job has lost nothing"
}

dataset=$mnt/data/set run=$mnt/run/1
"$tfs" mkdir -i 0 "$mnt/data"
"$tfs" setstripe --copies 1 -o 2 "$mnt/data" # MDT0 can purge these files whatever the state of the chains is.
"$tfs" mkdir -i 1 "$mnt/run"
write_files "$run" 32 1024
write_files "$dataset" 16 128
sync "$run"/* "$dataset"/*
chown -R 2001 "$mnt/data"
as_user rm -r "$dataset"
rm -r "$run"

kill_ost() {
  minicluster kill ost2
  until_true 60 mdt1_misses_ost
}
mdt1_misses_ost() { [[ $(grep -o 'OST0002 is [a-z]*' "$cluster/log/mdt1.log" | tail -1) == *down ]]; }
return_to_mdt0() {
  refuse_connections mdt1
  minicluster start ost2
  until_true 60 chains_are_healthy
}

echo "-- the OST has returned only to MDT0"
kill_ost
only_the_job_loses return_to_mdt0
await_healthy

echo "-- the other MDT lacks the chain table"
is_asked_by_mdt0() { grep -q "pid=$(minicluster pid mds0)," <(ss -Htnp state established dport = ":$(port_of mdt1)"); }
restart_without_mdt0() {
  minicluster kill mdt1
  refuse_connections mds0
  minicluster start mdt1
  until_true 60 is_asked_by_mdt0
}
only_the_job_loses restart_without_mdt0

echo "-- the job's files were purged while the OST was down, and its resync has not removed them yet"
empty_while_down() {
  kill_ost
  "$tfs" trash empty "$run"
  "$@"
}
other_copies_are_gone() { [ -z "$(find "$cluster"/ost[01]/objects -type f)" ]; }
return_without_resync() {
  until_true 60 other_copies_are_gone
  refuse_connections ost2
  minicluster start ost2
}
only_the_job_loses empty_while_down return_without_resync
await_healthy

echo "-- the same with a single copy, which its MDT must destroy"
run=$mnt/run/2
"$tfs" setstripe --copies 1 -o 2 "$mnt/run"
write_files "$run" 8 1024
sync "$run"/*
rm -r "$run"
only_the_job_loses empty_while_down return_to_mdt0
await_healthy

trash_tfs=user_tfs expect "0 16 1" outcome restore "$dataset"
grep -F "$dataset/" checksums | md5sum --quiet -c
fsck_is_clean
