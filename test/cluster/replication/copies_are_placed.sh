# On each of two MDTs, the first copy is on the writer's node and the others are in other racks. The parameter
# "copies" sets the default. A file with two copies stays writable with one of them.
# Full only: three_copies is the short form.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
up_options=(--mdts 2)
mount_options=node=node4,rack=rack1
start_racks 6

for mdt in 0 1; do
  "$tfs" mkdir -i $mdt "$mnt/mdt$mdt"
  for copies in 1 2 3; do
    mkdir "$mnt/mdt$mdt/$copies"
    "$tfs" setstripe -N $copies "$mnt/mdt$mdt/$copies"
    for number in 1 2 3 4; do
      name=mdt$mdt/$copies/$number
      put 200K $name
      expect $copies "$tfs" getstripe --copies "$mnt/$name"
      expect $copies racks_of "$mnt/$name"
      expect $copies wc -l < <(replicas_of "$mnt/$name")
      [ $copies = 1 ] || expect 4 "$tfs" getstripe -i "$mnt/$name"
    done
  done
  rm -r {"$mnt","$WORK/model"}/mdt$mdt/1
done

"$tfs" set_param copies=2 "$mnt"
put 200K by_parameter
expect 2 "$tfs" getstripe --copies "$mnt/by_parameter"

echo "-- the head of all files is killed"
minicluster kill ost4
for name in mdt{0,1}/{2,3}; do
  put_at 100000 300K "$name/1"
  truncate -s 777 {"$mnt","$WORK/model"}/"$name/2"
  rm {"$mnt","$WORK/model"}/"$name/3"
  put 200K "$name/new"
done
all_reads_back
minicluster start ost4
await_healthy
await_settled
for name in mdt{0,1}/{2,3}/{1,2}; do
  cmp "$(replicas_of "$mnt/$name" ost4)" "$WORK/model/$name" || fail "ost4 was not caught up with $name"
done
"$tfs" fsck "$mnt"
rm -r "$mnt"/{mdt0,mdt1,by_parameter}
until_true 90 no_objects
