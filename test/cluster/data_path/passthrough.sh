# The option passthrough is accepted on a read-only mount, and has no effect: the client serves and verifies all reads.
. "$ROOT/test/cluster/lib.sh"
a=$WORK/a b=$WORK/b data=$WORK/data
start_cluster 2 "$b"
mkdir "$a"
mount_by_hand ro,local_reads,passthrough "$a"
grep -q '^ *passthrough *no' <("$tfs" features "$a") || fail "$("$tfs" features "$a")"

head -c 4M /dev/urandom >"$data"
cp "$data" "$b/file"
cmp "$a/file" "$data" || fail "other data than was written"
[ "$(counter "$a" bytes.read)" -ge $((4 << 20)) ] || fail "the reads did not reach the client"

"$tfs" client restart "$a"
cmp "$a/file" "$data" || fail "other data after a restart"

said=$(change_options rw "$a" 2>&1) && fail "remounted for writing"
[[ $said == *"passthrough requires a read-only mount"* ]] || fail "$said"
umount "$a"
