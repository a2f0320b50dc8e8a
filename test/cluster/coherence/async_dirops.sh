# Mount option async_dirops: small files cost no MDS request of their own, other clients see every change at once, and
# queued changes survive a crash of the MDS. Below its feature level the option does nothing.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without mds-replicas keys # It starts below the feature level of keys, and its workload stops the only MDS.
a=$WORK/a b=$WORK/b
mount_options=async_dirops,writeback
up_options=(--mdts 2 --feature-level 3)
start_cluster 1 "$a" "$b"
workload() { python3 -m async_dirops "$@"; }
write_files() { for number in $(seq "$2"); do echo "$number" >"$1/$number"; done; } # DIRECTORY COUNT

"$tfs" mkdir -i 0 "$a/low"
write_files "$a/low" 20
until_true 60 grep -q "async_dirops needs feature level 4" "$cluster/log/client0.log"
expect 21 counter "$a" mds.create # with the directory
until_true 60 "$tfs" upgrade "$a"

# The root puts new directories on both MDTs in turn.
workload coherence "$a" "$b" "$(by_form 2 20)"
workload crosswise "$a" "$b" "$(by_form 5 200)"

seeded
crashes=$(by_form 0 20)
workload bursts "$a" "$b" "$(by_form 2 60)" "$seed" "$crashes" &
bursts=$!
for _ in $(seq "$crashes"); do
  sleep "1.$((RANDOM % 10))"
  if ((RANDOM % 2)); then server=mds0; else server=mdt1; fi
  minicluster kill $server
  minicluster start $server
done
wait $bursts

single_requests() {
  local kind count sum=0
  for kind in create unlink report release; do
    count=$(counter "$a" mds.$kind)
    sum=$((sum + count))
  done
  echo $sum
}
mkdir "$a/many"
before=$(single_requests)
write_files "$a/many" 500
rm "$a/many"/*[1-9]
after=$(single_requests)
[ $((after - before)) -lt 500 ] || fail "500 files took $((after - before)) requests of their own"
expect "$(seq 10 10 500)" sort -n "$b/many"/*

mkfifo go
workload queue_changes "$(minicluster pid mds0)" "$a/low/crash" <go >said &
writer=$!
exec 3>go
until_true 120 grep -q queued said
minicluster kill mds0
minicluster start mds0
expect "$(printf '%s\n' empty queued{0..9} synced)" ls "$b/low/crash"
expect queued cat "$b/low/crash/queued9"
echo >&3
wait $writer
expect synced tail -n 1 said

# An unmount sends what is queued.
mkdir "$a/last"
write_files "$a/last" 50
minicluster remount "$a"
expect "$(seq 50)" sort -n "$b/last"/*
evicted_nobody
until_true 60 "$tfs" check all "$b" # fsck needs all OSTs and MDT1 to have registered with the restarted MDS.
"$tfs" fsck "$b"
