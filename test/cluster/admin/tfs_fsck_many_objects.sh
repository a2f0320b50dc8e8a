# tfs fsck checks an OST with thousands of objects, which the MDS asks about in one request.
# Full only: it writes 3,200 objects.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
start_cluster 1
options=()
for end in $(seq 31); do options+=(-E "$((end * 64))K" -S 64K); done
"$tfs" setstripe "${options[@]}" -E -1 "$mnt"
for file in $(seq 100); do head -c 2M /dev/zero >"$mnt/$file"; done
"$tfs" fsck "$mnt" >checked 2>&1 || fail "$(cat checked)"
