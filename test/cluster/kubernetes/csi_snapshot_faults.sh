# CSI snapshots and clones with competing, killed and evicted controllers, work that outlasts its calls, a failover, and
# a rollback to the released driver.
# Full only: it waits for deadlines and for the locks of dead controllers.
# shellcheck source=test/lib/containers/csi_snapshots.sh
. "$ROOT/test/lib/containers/csi_snapshots.sh"
seeded
up_options=(--auth --mds 3 --mdts 2)
start_cluster 2
key=$cluster/keys/admin.key

# The controller's tfs stops before or after a command while a file of that name exists, such as gates/after-clone.
gates=$WORK/gates
mkdir "$gates"
cat >"$WORK/gated-tfs" <<END
#!/bin/bash
command=\$3
[ "\$command" != snapshot ] || command=\$4
gate() { while [ -e "$gates/\$1-\$command" ]; do touch "$gates/reached"; sleep 0.05; done; }
gate before
[ ! -e "$gates/fail-\$command" ] || { echo "no space, as the test wants" >&2; exit 28; }
echo "\$command" >>"$WORK/commands"
[ ! -e "$gates/busy-\$command" ] || { echo "log keeps changing" >&2; exit 16; }
[ ! -e "$gates/broken-\$command" ] || { echo "I/O error, as the test wants" >&2; exit 5; }
[ ! -e "$gates/full-once-\$command" ] || { rm "$gates/full-once-\$command"; exit 28; }
"$tfs" "\$@" || exit
gate after
END
chmod +x "$WORK/gated-tfs"
start_gated() { tfs=$WORK/gated-tfs start_plugin controller; }
close_gate() { rm -f "$gates"/* && touch "$gates/$1"; }
open_gate() { rm -f "$gates"/*; }
# times_out_at GATE COMMAND...: the call's deadline passes, and its work goes on up to the gate.
times_out_at() {
  close_gate "$1"
  seconds=2 refused '^DeadlineExceeded' "${@:2}"
  until_true 60 test -e "$gates/reached"
}
kill_controller() {
  stop_container controller KILL
  open_gate
  start_gated
}
trees() { find "$store/volumes/a/.snapshots" -mindepth 1 -maxdepth 1 -printf '%f\n' | sed 's/\.[A-Z2-7]*$//' | sort | xargs; }
is_whole() { equals "$(data_of "$1")" "$WORK/original"; }
runs_of() { grep -cx "$1" "$WORK/commands"; }

start_driver
stop_container controller TERM
start_gated
start_plugin controller2
succeeds create a 8
fill_volume "$(data_of a)"
describe "$(data_of a)" >"$WORK/original"

echo "two controllers get the same calls at once"
at_once() { # COMMAND...: for the names 1 to 3, in place of %
  local jobs=() i via job
  for i in 1 2 3; do
    for via in controller controller2; do
      "${@//%/$i}" >"$WORK/reply.$i.$via" &
      jobs+=($!)
    done
  done
  for job in "${jobs[@]}"; do wait "$job" || fail "$*: $(cat "$WORK"/reply.*)"; done
  for i in 1 2 3; do cmp "$WORK/reply.$i".*; done
}
at_once snapshot a s%
expect "csi-s1 csi-s2 csi-s3" trees
at_once restore s1 r% 8
at_once clone a c% 8
for name in {r,c}{1..3}; do is_whole "$name"; done
expect 7 projects
at_once delete "$(id_of r%)"
at_once delete "$(id_of c%)"
at_once delete_snapshot s%

echo "work outlasts its calls, is done once, and is not reported until it is complete"
: >"$WORK/commands"
times_out_at after-create snapshot a slow
seconds=1 refused '^(Aborted|DeadlineExceeded)' snapshot a slow
via=controller2 seconds=1 refused '^DeadlineExceeded' snapshot a slow
expect "" listed
open_gate
succeeds snapshot a slow
times_out_at after-clone restore slow b 8
refused '^NotFound' publish "$(id_of b)" pod
via=controller2 seconds=1 refused '^DeadlineExceeded' delete_snapshot slow # It waits for the restore.
open_gate
succeeds restore slow b 8
is_whole b
expect "1 1" echo "$(runs_of create)" "$(runs_of clone)"
via=controller2 succeeds delete_snapshot slow

echo "the retry gets the error of work that fails after its deadline"
times_out_at before-create snapshot a failing
touch "$gates/fail-create"
rm "$gates/before-create"
until_true 60 grep -q 'finished after its deadline.*failing' "$cluster/log/csi-controller.log"
open_gate
refused '^ResourceExhausted.*as the test wants' snapshot a failing
expect "" ls "$store/work"
succeeds snapshot a failing
succeeds delete_snapshot failing

echo "retries leave a busy volume alone, and an unexpected error that leaves nothing is final"
: >"$WORK/commands"
touch "$gates"/busy-{create,clone}
for pattern in 'keeps changing' 'keeps changing.*next attempt'; do
  refused "^FailedPrecondition.*$pattern" snapshot a busy
  refused "^FailedPrecondition.*$pattern" clone a busy 8
done
expect "1 1" echo "$(runs_of create)" "$(runs_of clone)"
open_gate
via=controller2 succeeds snapshot a busy
succeeds snapshot a busy
succeeds clone a busy 8 '"cloneConsistency": "perFile"'
touch "$gates"/broken-{create,clone}
refused '^FailedPrecondition.*I/O error' snapshot a broken
refused '^FailedPrecondition.*I/O error' restore busy broken 8
open_gate
expect "" ls "$store/work"

echo "neither a flag on .snapshots nor a full MDT prevents a deletion"
chattr +i "$store/volumes/a/.snapshots"
succeeds delete_snapshot busy
for make in mkdir touch; do
  succeeds create flagged 8
  $make "$store/volumes/flagged/.snapshots"
  chattr +i "$store/volumes/flagged/.snapshots"
  succeeds delete "$(id_of flagged)"
done
"$tfs" snapshot create "$(data_of busy)" inner >/dev/null
touch "$gates/fail-setquota" # As on a full MDT.
refused '^ResourceExhausted.*MDT is too full' delete "$(id_of busy)"
expect "" ls -A "$store/trash/busy/data"
[ ! -e "$store/trash/busy/data/.snapshots" ] || fail "the snapshots in the volume still take space"
mv "$gates"/{fail,full-once}-setquota
succeeds delete "$(id_of busy)"
expect "" ls "$store/trash"
expect_soon 2 projects

echo "a controller is killed between the steps, and in the middle of tfs"
times_out_at after-create snapshot a one
kill_controller
expect "" listed
succeeds snapshot a one
times_out_at after-clone restore one c 8
kill_controller
succeeds restore one c 8
is_whole c
times_out_at before-create snapshot a two
freeze ost # The snapshot waits until the files that were just written are durable.
open_gate
until_true 60 compgen -G "$store/volumes/a/.snapshots/.unfinished-*"
stop_container controller KILL
thaw
start_gated
succeeds snapshot a two
expect "csi-one csi-two" trees
equals "$(tree_of two)" "$WORK/original"
times_out_at before-delete delete_snapshot two
kill_controller
expect one listed
succeeds delete_snapshot two
expect csi-one trees
expect "" ls "$store/work"

echo "what Kubernetes never asks for again is removed after other calls"
times_out_at after-clone clone a forgotten 8
times_out_at after-create snapshot a forgotten
kill_controller
is_swept() { succeeds delete "$(id_of forgotten)" && [ -z "$(ls "$store/work")" ]; }
until_true 100 is_swept
expect csi-one trees
expect_soon 3 projects

echo "a controller that has lost its locks publishes nothing"
times_out_at after-clone clone a d 8
stalled=$(pgrep -f -- "^$client .*$WORK/controller/clients/")
# shellcheck disable=SC2086 # The client has several processes.
kill -STOP $stalled
at_exit=("kill -CONT $stalled" "${at_exit[@]}")
via=controller2 succeeds clone a d 8
inode=$(stat -c %i "$(data_of d)")
# shellcheck disable=SC2086
kill -CONT $stalled
open_gate
until_true 100 clone a d 8
expect "$inode" stat -c %i "$(data_of d)"
is_whole d
expect_soon 4 projects

echo "failovers"
mkdir "$(data_of a)/many"
(cd "$(data_of a)/many" && seq 3000 | xargs touch)
describe "$(data_of a)" >"$WORK/larger"
with_failover() { # GATE COMMAND...
  local former
  former=$(await_leader)
  times_out_at "$@"
  open_gate
  sleep "0.0$((RANDOM % 10))" # A random moment, not a condition.
  depose kill "$former"
  until_true 100 "${@:2}"
  bring_back kill "$former"
}
with_failover before-create snapshot a large
with_failover before-clone restore large e 8
equals "$(data_of e)" "$WORK/larger"
with_failover before-rm delete "$(id_of e)"
with_failover before-delete delete_snapshot large

echo "the released driver destroys no snapshot, and each driver handles the volumes of the other"
release=7139e2c
if git -C "$ROOT" cat-file -e "$release^{commit}"; then
  mkdir "$WORK/release"
  git -C "$ROOT" archive $release deploy/csi | tar -x -C "$WORK/release"
  "$ROOT/deploy/go" -C "$WORK/release/deploy/csi" build -o "$WORK/release/trainfs-csi" ./cmd/trainfs-csi
  driver=$WORK/release/trainfs-csi start_plugin controller3
  via=controller3
  succeeds create old 8
  succeeds expand "$(id_of c)" 9
  succeeds delete "$(id_of c)"
  succeeds delete "$(snapshot_id one)"
  refused 'not empty' delete "$(id_of a)"
  via=
  succeeds restore one f 8
  is_whole f
  succeeds snapshot old of-old
  succeeds delete_snapshot of-old
  via=controller3 succeeds delete "$(id_of old)"
else
  skip_part "this checkout does not have commit $release"
fi
for name in a b c d f; do succeeds delete "$(id_of $name)"; done
equals "$(tree_of one)" "$WORK/original"
succeeds delete_snapshot one
store_is_empty
