# On a file system without keys, only root sees the quotas of others, and names cannot control a terminal or forge a log line.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It is about a file system without keys.
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"
mnt=$WORK/$'mount\e[2J'
start_cluster 1
check_quota_rules "$mnt"
expect reserved-port=1 "$tfs" get_param reserved-port "$mnt"
"$tfs" set_param reserved-port=off "$mnt"
expect reserved-port=0 user_tfs get_param reserved-port "$mnt"
grep -q '"findings": \[\]' <("$tfs" health --json "$mnt") || fail "a cluster on loopback gets a notice"

on_terminal() { python3 -c 'import pty, sys; pty.spawn(sys.argv[1:])' "$tfs" "$@" </dev/null | tr -d '\r'; }
"$tfs" changelog_register "$mnt" >/dev/null
mkdir "$mnt/names"
name=$'a\e]0;b\a\nc\xc2\x9b\xe2\x80\xae\xffä'
escaped='a\x1b]0;b\x07\x0ac\xc2\x9b\xe2\x80\xae\xffä'
file=$mnt/names/$name
touch "$file"
fid=$("$tfs" path2fid "$file")
shows() { # TEXT ARGUMENT...
  on_terminal "${@:2}" >"$WORK/shown"
  grep -qF -- "$1" "$WORK/shown" || fail "tfs $2: $(cat -v "$WORK/shown")"
  ! LC_ALL=C grep -q $'[\e\a\x9b]' "$WORK/shown" || fail "tfs $2: $(cat -v "$WORK/shown")"
}
shows "$escaped" find "$mnt"
shows "$escaped" getstripe -r "$mnt/names"
shows "$escaped" project -r "$mnt/names"
shows "$escaped" locate "$file"
shows "$escaped" fid2path "$mnt" "$fid"
shows "$escaped" path2fid --parents "$file"
shows "$escaped" changelog "$mnt"
shows "$escaped" getstripe "$file-missing"
shows "$escaped" setstripe -c 1 "$file/below"
shows '\u009b\u202e' find "$mnt/names" --json
for command in df stats quota features clients; do shows 'mount\x1b[2J' $command "$mnt"; done

# Scripts get the bytes.
cmp <("$tfs" find "$mnt/names" -type f -print0) <(printf '%s\0' "$file")
cmp <("$tfs" find "$mnt/names" -type f) <(printf '%s\n' "$file")
cmp <("$tfs" fid2path "$mnt" "$fid") <(printf '%s\n' "$file")
grep -qF $'\xc2\x9b\xe2\x80\xae' <("$tfs" find "$mnt/names" --json) || fail "piped JSON has changed"

for log in mds0 client0; do
  grep -qF 'mount\x1b[2J' "$cluster/log/$log.log" || fail "$log does not name the mount"
  ! grep -q $'\e' "$cluster/log/$log.log" || fail "$log logs control characters"
done
