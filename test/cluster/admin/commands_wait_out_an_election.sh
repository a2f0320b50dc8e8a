# Every admin command succeeds if it starts right after the leader of MDT0 was killed.
# Changes are made once, and reach both MDTs.
. "$ROOT/test/cluster/lib.sh"
up_options=(--mdts 2)
start_cluster 3
"$tfs" mkdir -i 1 "$mnt/there"
echo content >"$mnt/there/file"
source=$(cluster_source)
for user in clears leaves; do "$tfs" changelog_register -u "$user" "$mnt"; done
mkdir "$mnt/striped" nas
printf 'source = "%s"\n[destination.nas]\npath = "%s"\n' "$mnt" "$PWD/nas" >backup.toml

# These work on this node alone, or on files. The mount then waits for the leader, as it does for any program.
need_no_leader=(client features getname help mkdir setdirstripe getdirstripe migrate mirror locate path2fid fid2path
  data_version pack unpack index warmup ladvise cache clone snapshot rm project trash heat_get bench
  hsm_state hsm_restore hsm_release hsm_archive)

declare -A running
begin() { # COMMAND ARGUMENT...
  "$tfs" "$@" >"$1.out" 2>&1 &
  running[$1]=$!
}
killed=$(await_leader)
minicluster kill "$killed"
begin pool new flash "$mnt"
begin set_param rebuild-after=90 "$mnt"
begin get_param "$source"
begin setquota -u 1234 -I 77 "$mnt"
begin quota -u 0 "$mnt"
begin qos set --job slow --ops 1000 "$mnt"
begin df "$mnt"
begin du "$mnt/there"
begin osts "$mnt"
begin mdts "$mnt"
begin ost maintenance 0 off "$source"
begin mds status "$source"
begin upgrade --status "$source"
begin clients "$source"
begin key list "$source"
begin auth status "$source"
begin chain list "$source"
begin scrub start "$source"
begin rebalance --status "$source"
begin tier clear "$source"
begin bucket status "$source"
begin health "$source"
begin doctor --duration 2 "$source"
begin check mgts "$mnt"
begin stats --server MDT0000 "$source"
begin top --once --interval 0 "$source"
begin profile --fs "$mnt" -- true
begin changelog --users "$mnt"
begin changelog_register "$mnt"
begin changelog_clear "$mnt" cl1 0
begin changelog_deregister "$mnt" cl2
begin recover report "$source"
begin setstripe -c 1 "$mnt/striped"
begin getstripe "$mnt/there/file"
begin find "$mnt/there" -type f -lost
# A backup needs restic, and much CPU time.
if [ "$TRAINFS_FORM" = full ] && command -v restic >/dev/null; then
  RESTIC_CACHE_DIR=$WORK/restic-cache begin backup --policy backup.toml run --class metadata
fi
minicluster start "$killed"
begin fsck "$source"

# A replica may still be down, and this file system was not recovered from a checkpoint.
declare -A also_accepted=([health]=1 [doctor]=1 [mds]=107 [recover]=107)
for name in "${!running[@]}"; do
  wait "${running[$name]}" || [ $? = "${also_accepted[$name]:-}" ] || fail "$name: $(<"$name.out")"
done
grep -q ' leader ' mds.out || fail "mds: $(<mds.out)"
grep -q 'not recovered from a checkpoint' recover.out || fail "recover: $(<recover.out)"
! grep 'cannot query the MDS' ./*.out || fail "a command has gone on without the MDS"

grep -q '^trainfs-MDT0001: .* names, 0 problems' fsck.out || fail "fsck left out MDT0001: $(<fsck.out)"
grep -q flash <("$tfs" pool list "$mnt") || fail "the pool does not exist"
grep -qw 77 <("$tfs" quota -u 1234 "$mnt") || fail "the limit is not set"
expect 2 grep -c '^cl[0-9]' <("$tfs" changelog --users "$mnt")

for name in $("$tfs" --help | sed -nE 's/^  ([a-z][a-z0-9_]*) .*/\1/p' | grep -vx -e tfs -e backup); do
  [[ " ${!running[*]} ${need_no_leader[*]} " == *" $name "* ]] || fail "run tfs $name above, or add it to need_no_leader"
done
