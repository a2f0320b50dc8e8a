# Commands that start right after the leader of MDT0 was killed succeed, and reach both MDTs.
. "$ROOT/test/cluster/lib.sh"
up_options=(--mdts 2)
start_cluster 3
"$tfs" mkdir -i 1 "$mnt/there"
echo content >"$mnt/there/file"
source=$(cluster_source)

declare -A running
begin() { # NAME ARGUMENT...
  "$tfs" "${@:2}" >"$1.out" 2>&1 &
  running[$1]=$!
}
killed=$(await_leader)
minicluster kill "$killed"
begin pool pool new flash "$mnt"
begin parameter set_param rebuild-after=90 "$mnt"
begin setquota setquota -u 1234 -I 77 "$mnt"
begin quota quota -u 0 "$mnt"
begin osts osts "$mnt"
begin clients clients "$source"
begin keys key list "$source"
minicluster start "$killed"
begin fsck fsck "$source"
for name in "${!running[@]}"; do wait "${running[$name]}" || fail "$name: $(<"$name.out")"; done

grep -q '^trainfs-MDT0001: .* names, 0 problems' fsck.out || fail "fsck left out MDT0001: $(<fsck.out)"
grep -q flash <("$tfs" pool list "$mnt") || fail "the pool does not exist"
grep -qw 77 <("$tfs" quota -u 1234 "$mnt") || fail "the limit is not set"
