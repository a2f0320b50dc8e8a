# If tfs, the mover, an OSS or the leading MDS is killed during an encoding, the file keeps its replicas or has all its
# fragments. A writer cancels the encoding. No stray fragment is left.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without manager # It plays no part.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
seeded
start_nodes 7
"$tfs" set_param evict-after=12 "$mnt"
put 24M file

has_fragments() { [ -n "$(fragments_of file)" ]; }
begin() { # MIB_PER_SECOND
  layout=$(layout_of "$mnt/file")
  "$tfs" migrate --parity 4+2 -W "$1" "$mnt/file" >out 2>&1 &
  mover=$!
}
begin_slowly() { # MIB_PER_SECOND
  begin "$1"
  until_true 60 has_fragments
}
has_ended() { ! kill -0 $mover 2>/dev/null; }
await_end() {
  until_true 180 has_ended
  status=0
  wait $mover || status=$?
  echo "tfs migrate: status $status: $(cat out)"
}
is_as_before() {
  await_end
  [ $status != 0 ] || fail "tfs migrate has reported success"
  expect "$layout" layout_of "$mnt/file"
  await_replicated file
  reads_back file
}
# is_whole: either result is allowed. The file has replicas afterwards.
is_whole() {
  await_end
  await_healthy
  if [ $status = 0 ] || [ "$(code_of file)" = 4+2 ]; then
    await_encoded file
    parity_is_right file
    reads_back file
    expect "1 0 0" summary --parity none "$mnt/file"
  fi
  await_replicated file
  reads_back file
}

# The faults.
kill_tfs() { kill -KILL $mover; }
kill_mover() { kill -KILL "$(minicluster pid client0)"; } # Its supervisor restarts it.
kill_mount() {
  minicluster kill client0 || [ $? = 3 ]
  minicluster remount "$mnt" || [ $? = 3 ]
}
kill_oss() {
  local index
  index=$(fragments_of file | sed -n '1s,.*/ost\([0-9]*\)/objects/.*,\1,p')
  take_down "${index:-0}"
  bring_up "${index:-0}"
}
kill_leader() {
  minicluster kill "$(await_leader)"
  minicluster start mds
}

for fault in kill_tfs kill_mover $(by_form "" kill_mount); do
  echo "-- $fault"
  begin_slowly 1
  $fault
  is_as_before
done

echo "-- a writer"
begin_slowly 1
exec 3<>"$mnt/file"
printf changed >&3
printf changed | dd of="$WORK/model/file" conv=notrunc status=none
is_as_before
exec 3>&-

for fault in kill_oss kill_leader; do
  echo "-- $fault"
  begin_slowly 6
  $fault
  is_whole
done

# Without a rate limit, these also meet the seals, the comparison and the swap.
for round in $(seq "$(by_form 0 8)"); do
  for fault in kill_mover kill_oss kill_leader; do
    case $fault in
      kill_mover) victim=$(minicluster pid client0) ;;
      kill_oss) name=ost$((RANDOM % 7)) ;;
      kill_leader) name=$(await_leader) ;;
    esac
    delay=$(printf 0.%03d $((RANDOM % 400)))
    echo "-- round $round: $fault after $delay s"
    begin 0
    sleep "$delay"
    if [ $fault = kill_mover ]; then
      kill -KILL "$victim"
    else
      minicluster kill "$name"
      minicluster start "$name"
    fi
    is_whole
  done
done

echo "-- the same command then succeeds"
encode file
parity_is_right file
all_reads_back
fsck_is_clean
rm "$mnt/file"
until_true 60 no_objects
