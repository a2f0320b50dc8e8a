# tfs clients lists each mount once, and evicts exactly the one that is named.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without keys # It checks that only root may evict without them.
short_form_without mds-replicas copies manager # More servers would slow the short form down.
a=$WORK/a b=$WORK/b host=$(hostname)
start_cluster 1 "$a" "$b"

# Both paths are on one file system.
field() { # MOUNT KEY
  "$tfs" clients --json "$a" "$b" | python3 -c '
import json, sys
print(*[each[sys.argv[2]] for each in json.load(sys.stdin) if each["client"] == sys.argv[1]])' "$host:$1" "$2"
}
exit_status() { "$@" >/dev/null 2>&1 && echo 0 || echo $?; }

exec 5>"$a/lock"
flock 5
expect_soon connected field "$a" state
expect 1 field "$a" open_files
grep -qF "$host:$b" <("$tfs" clients "$a")
evicted=$(field "$a" session)
bystander=$(field "$b" session)

expect 2 exit_status "$tfs" clients evict "not-$host" "$a"
expect 22 exit_status "$tfs" clients evict "$host" "$a"
cp "$tfs" "$WORK/tfs"
chmod a+x "$WORK"
expect 1 exit_status setpriv --reuid=65534 ./tfs clients evict "$evicted" "$(cluster_source)"
expect 1 exit_status flock -n "$b/lock" true

"$tfs" clients evict "$host:$a" "$a" "$b"
flock -n "$b/lock" true
exec 5>&-
expect_soon connected field "$a" state
[ "$(field "$a" session)" != "$evicted" ] || fail "the evicted session still exists"
expect "$bystander" field "$b" session
echo again >"$b/file"
expect_soon again cat "$a/file"

[ "$TRAINFS_FORM" = full ] || exit 0
echo "-- a session that is ending does not make a name ambiguous"
is_ending_or_gone() { ! grep -q "connected .*$host:$b\$" <("$tfs" clients "$a"); }
minicluster kill client1
"$tfs" clients evict "$host:$b" "$(cluster_source)" &
until_true 30 is_ending_or_gone
"$tfs" clients evict "$host" "$(cluster_source)"
wait $!
