# A few dozen simulated clients run every scenario of tools/loadgen without an error, an eviction or a recall storm.
# They also run without the properties of the deployed shape.
# loadgen rejects wrong options, and leaves nothing behind, also when it is interrupted.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/loadgen.sh
. "$ROOT/test/lib/harness/loadgen.sh"

# The short form leaves out the two scenarios that wait for the leases of OSTs to expire.
quick=idle,dataset,checkpoint,poll,ost-flap,failover,client-restart,epoch,oss-read,unmount,library-idle
epoch_files=$(by_form 480 100000)
loadgen --clients "$(by_form 48 400)" --osts "$(by_form 20 200)" --classes 2 --files 70 --idle 0 \
  --scenario "$(by_form $quick all)" --epoch-files "$epoch_files" --library-idle "$(by_form 0 12)" ||
  fail "$(cat "$WORK/results")"
scales_linearly
has_deployed_shape "$epoch_files"
[ "$(by_form short full)" = short ] || recovers_all_chains
expect "" ls "$WORK/load"

loadgen --without all --mds "$(by_form 1 3)" --clients "$(by_form 8 100)" --osts 8 --idle 0 --library-idle 0 \
  --scenario "$(by_form oss-read,unmount all)" || fail "$(cat "$WORK/results")"
results_show mount "samples == clients and handshakes == 0"
results_show oss-read "bytes_verified > 0 and handshakes == activity_reports == manager_cpu_seconds == 0"

loadgen --auth --without manager --mds 1 --clients 2 --osts 1 --scenario mount --repeat 3 ||
  fail "$(cat "$WORK/results")"
# The CPU clock counts nanoseconds, so three runs have three values, and only the median lies between the others.
results_show mount "0 < leader_cpu_seconds_min < leader_cpu_seconds < leader_cpu_seconds_max"

rejects() { # MESSAGE OPTION...
  local status=0
  loadgen "${@:2}" 2>"$WORK/err" || status=$?
  [ $status = 2 ] || fail "${*:2}: exit status $status"
  grep -qF -- "$1" "$WORK/err" || fail "${*:2}: $(cat "$WORK/err")"
}
rejects "'0' is not a number from 1 to" --clients 0
rejects "unknown scenario 'nosuch'; choose from all, mount," --scenario poll,nosuch
rejects "unknown property 'racks'; choose from all, copies," --without racks
rejects "--auth contradicts --without keys" --auth --without keys
rejects "the failover scenario needs --mds 3" --mds 1
rejects "$WORK/src/mds/trainfs-mds does not exist" --build "$WORK"

"$ROOT/tools/loadgen" --dir "$WORK/load" --clients 2 --osts 1 --scenario idle --idle 100 2>"$WORK/progress" &
pid=$!
until_true 60 grep -qs "clients: idle" "$WORK/progress"
children=$(pgrep -P $pid)
kill -INT $pid
status=0
wait $pid || status=$?
[ $status = 130 ] || fail "exit status $status after SIGINT: $(cat "$WORK/progress")"
for child in $children; do
  ! grep -qsE "^trainfs-(mds|load|manager)" "/proc/$child/comm" || fail "process $child is still running"
done
expect "" ls "$WORK/load"
