# The MDS takes its connection limit from its descriptor limit. At the limit it refuses new clients and says why, in its
# log, its metrics and the client's error, while servers and tools still get in. It survives running out of descriptors.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/own_servers.sh
. "$ROOT/test/lib/harness/own_servers.sh"
source=127.0.0.1:7000:/trainfs
metric() { python3 -c 'import sys, urllib.request
lines = urllib.request.urlopen("http://127.0.0.1:7100/metrics", timeout=60).read().decode().splitlines()
print(*[line.split()[-1] for line in lines if line.startswith(sys.argv[1] + "{")])' "$1"; }
start_mds() { # DESCRIPTORS OPTION...
  serve mds prlimit "--nofile=$1" "$mds" --listen=127.0.0.1:7000 --metrics-listen=127.0.0.1:7100 "${@:2}" "$WORK/mdt"
  logs mds "serving metrics"
}
format mdt --mdt --mgs
format ost --ost --index=0 --mgsnode=127.0.0.1:7000

start_mds 2384 --max-connections=5000
logs mds "max-connections is 5000, but the limit of 2384 open files allows only 1750"
finish mds
start_mds 2384
expect_soon 1750 metric trainfs_mds_connections_limit
finish mds

start_mds 2384 --max-connections=2
mount_as a "$source"
mount_as b "$source"
mkdir "$WORK/c"
own_mounts+=("$WORK/c")
refuses_mount() {
  ! "$client" -o connect_timeout=2 "$source" "$WORK/c" 2>"$WORK/said" || fail "a client got in beyond the limit"
  grep -q "the MDS has reached its limit of 2 connections" "$WORK/said"
}
until_true 60 refuses_mount
logs mds "refused [0-9]+ connections, most recently from 127.0.0.1: the MDS has reached its limit"
[ "$(metric trainfs_mds_connections_refused_total)" -ge 1 ] || fail "no refusal was counted"
serve oss "$oss" --data-listen=127.0.0.1:7020 "$WORK/ost"
"$tfs" check mdts "$WORK/a" >"$WORK/check" 2>&1 || true
grep -q "MDT0000.*refused" "$WORK/check" || fail "tfs check does not show the refusals: $(cat "$WORK/check")"
head -c 1M /dev/zero >"$WORK/a/file"
cmp -n 1048576 /dev/zero "$WORK/b/file"

# An empty replica opens no files of its own. A crowd uses up the few descriptors that it has left.
format idle --mdt --replica
serve idle "$mds" --listen=127.0.0.1:7001 "$WORK/idle"
in_use=$(find "/proc/${pids[idle]}/fd" -mindepth 1 | wc -l)
prlimit --pid "${pids[idle]}" "--nofile=$((in_use + 8)):"
status_beside_crowd() {
  python3 -c 'import socket, subprocess, sys
crowd = [socket.create_connection(("127.0.0.1", 7001)) for _ in range(20)]
subprocess.run(sys.argv[1:])' "$tfs" mds status 127.0.0.1:7001:/trainfs >"$WORK/said" 2>&1
}
is_told() { status_beside_crowd && grep -q "run out of file descriptors" "$WORK/said"; }
until_true 60 is_told
prlimit --pid "${pids[idle]}" --nofile=1024:
recovers() { status_beside_crowd && grep -q "the replica is empty" "$WORK/said"; }
until_true 60 recovers
