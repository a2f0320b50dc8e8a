# OSTs and MDTs that are added while a client is at work are of use to it at once; the map says where OSTs are.
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It names and counts the targets.
start_cluster 1
osts() { "$tfs" df -o --output=source "$mnt" | grep -c OST; }
stripes() { "$tfs" getstripe -c "$1"; }

# Works all the time.
while [ ! -e "$WORK/enough" ]; do
  seq 20000 >"$mnt/busy" && seq 20000 | cmp - "$mnt/busy" || exit 1
done &
worker=$!

minicluster up --osts 3 >/dev/null
expect_soon 3 osts
"$tfs" setstripe -c -1 -S 64K "$mnt/wide"
head -c 1M /dev/urandom >"$WORK/blob"
cp "$WORK/blob" "$mnt/wide"
expect 3 stripes "$mnt/wide"
cmp "$WORK/blob" "$mnt/wide"

minicluster up --mdts 3 >/dev/null
expect_soon 3 sh -c "'$tfs' mdts '$mnt' | grep -c ' ACTIVE'"
for index in 1 2; do
  "$tfs" mkdir -i $index "$mnt/on$index"
  expect $index "$tfs" getdirstripe -i "$mnt/on$index"
  cp "$WORK/blob" "$mnt/on$index/"
  cmp "$WORK/blob" "$mnt/on$index/blob"
done

# One by hand, which says where it is.
mkdir "$WORK/ost9"
"$build/tools/mkfs.trainfs" --fsname=trainfs --ost --index=9 --mgsnode="$(mds_address)" "$WORK/ost9" >/dev/null
cat >"$WORK/oss.toml" <<END
data-listen = "127.0.0.1:0"
rack = "r7"
targets = ["$WORK/ost9"]
END
setsid "$build/src/oss/trainfs-oss" --config="$WORK/oss.toml" --node=n9 >"$WORK/oss.log" 2>&1 </dev/null &
at_exit+=("kill $!")
place() { "$tfs" osts -v "$mnt" | sed -n 's/^9: .* \(node=.*\)/\1/p'; }
until_true 60 sh -c "'$tfs' osts '$mnt' | grep -q '^9: .* ACTIVE'"
expect "node=n9 rack=r7" place
"$tfs" setstripe -i 9 "$mnt/hand"
cp "$WORK/blob" "$mnt/hand"
cmp "$WORK/blob" "$mnt/hand"

touch "$WORK/enough"
wait $worker || fail "the client was disturbed"
