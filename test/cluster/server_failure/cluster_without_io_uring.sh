# Under a seccomp filter that refuses io_uring, clients and OSSs use epoll and threads, say so once, and lose nothing
# through kills and restarts. Options select epoll where io_uring is allowed.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without copies tmpfs # The copy must wait for the killed OSS, and short-circuit reads need a disk.
a=$WORK/a b=$WORK/b
filtered() { python3 "$ROOT/test/lib/preload/without_io_uring.py" "$@"; }
minicluster() { filtered "$ROOT/tools/minicluster" "$1" "$cluster" "${@:2}"; }
feature() { "$tfs" features "$1" | sed -n "s/^  $2  *//p"; }
notices() { count_lines "using epoll and threads instead of io_uring: $2" "$1"; }
mount_options=nolocal_reads,uring=auto
start_cluster 2 "$a" "$b"

refusal="io_uring_setup: Operation not permitted"
[[ $(feature "$a" data_io_uring) == "no: "*"epoll: $refusal"* ]] || fail "$("$tfs" features "$a")"
[[ $(feature "$a" io_uring) == "no: $refusal"* ]] || fail "uring=auto: $("$tfs" features "$a")"
grep -q "^  io_uring  *no: .*epoll" <(filtered "$tfs" features --machine) || fail "the machine claims to have io_uring"
for name in ost0 client0; do expect 1 notices "$cluster/log/$name.log" "$refusal"; done

"$tfs" setstripe -c 2 -S 1M "$a"
head -c "$(by_form 6 40)M" /dev/urandom >"$WORK/data"
for round in $(seq "$(by_form 2 10)"); do
  victim=ost$((round % 2))
  # The copy has written its first half when the OSS dies, and needs the new one for the rest.
  rm -f "$WORK/killed"
  {
    head -c 3M "$WORK/data"
    until_true 120 test -e "$WORK/killed"
    tail -c +$(((3 << 20) + 1)) "$WORK/data"
  } | dd of="$a/file$round" bs=1M iflag=fullblock conv=fsync status=none &
  copy=$!
  until_true 60 test -s "$a/file$round"
  minicluster kill $victim
  touch "$WORK/killed"
  minicluster start $victim
  wait $copy || fail "round $round: the copy failed"
  cmp "$WORK/data" "$b/file$round"
done
fallocate --punch-hole -o 1M -l 2M "$a/file2"
cmp -i 1M:0 -n 2M "$b/file2" /dev/zero

# Clean shutdowns, a killed client, and short-circuit reads over the Unix socket.
restart ost0 mds
if [ "$TRAINFS_FORM" = full ]; then # The removals below then wait for the lease of the killed client.
  minicluster kill client1
  minicluster start client1
fi
cmp "$WORK/data" "$b/file1"
mkdir "$WORK/local"
mount_by_hand local_reads,io_backend=epoll "$WORK/local"
expect "no: the data workers use epoll: selected by an option" feature "$WORK/local" data_io_uring
cmp "$WORK/data" "$WORK/local/file1"
umount "$WORK/local"

! filtered "$build/src/fuse_client/trainfs-client" -o uring=on "$(cluster_source)" "$WORK/local" 2>"$WORK/said" ||
  fail "uring=on mounted"
grep -q "FUSE over io_uring is not available: $refusal" "$WORK/said" || fail "$(cat "$WORK/said")"

address=$(address_of ost1) # At another one, the OSS would wait for its old lease.
minicluster stop ost1
! "$build/src/oss/trainfs-oss" --io-backend=select "$cluster/ost1" 2>"$WORK/said" || fail "an unknown back end was accepted"
grep -q "must be auto or epoll" "$WORK/said" || fail "$(cat "$WORK/said")"
"$build/src/oss/trainfs-oss" --io-backend=epoll --data-listen="$address" "$cluster/ost1" 2>"$WORK/forced.log" &
forced=$!
at_exit+=("kill $forced")
cmp "$WORK/data" "$a/file1"
rm "$a"/file*
until_true 60 no_objects
expect 1 notices "$WORK/forced.log" "selected by an option"
kill $forced
unset 'at_exit[-1]'
wait $forced || fail "the OSS did not shut down cleanly"
