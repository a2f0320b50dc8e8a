# The parameter queued-renames: rsync, git and os.replace need few MDS requests of their own, also with a user's key. Another
# mount, a snapshot, the changelog, the totals and the quotas follow. Replaced files stay, and lock files exclude each other.
# Sanitized: replies to reports race with the local changes of a file.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # More servers would slow the short form down.
for program in rsync git; do command -v $program >/dev/null || skip "$program is not installed"; done
a=$WORK/a b=$WORK/b
chmod 755 "$WORK"
up_options=(--auth --queued-renames)
start_cluster 1 "$a" "$b"
alice=(setpriv --reuid=1000 --regid=1000 --clear-groups)
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_SYSTEM=/dev/null

for directory in source/{1,2,3,4}/{x,y}; do
  mkdir -p "$directory"
  for file in 1 2 3 4 5 6 7 8; do echo "$directory $file" >"$directory/$file"; done
done
chown -R 1000:1000 source
files=64

name_requests() { echo $(($(counter "$1" mds.rename) + $(counter "$1" mds.link) + $(counter "$1" mds.unlink))); } # MOUNT
is_queued() { # MOUNT COMMAND...
  local before after
  before=$(name_requests "$1")
  "${@:2}"
  after=$(name_requests "$1")
  [ $((after - before)) -lt $((files / 2)) ] || fail "${*:2}: $((after - before)) requests for $files files"
}
describe() { (cd "$1" && find . -type f -printf '%p %m %U:%G %T@ %s %n\n' | sort); }
equals_source() {
  expect "$(describe source)" describe "$1"
  diff -r source "$1"
}
follows() { grep -q "^queued_renames.$1" <(getfattr --only-values -n system.trainfs.features "$a" 2>/dev/null); }
until_true 60 follows yes

echo "-- rsync, with the changelog, a snapshot and the totals"
"$tfs" changelog_register "$a" >/dev/null
is_queued "$a" rsync -a source/ "$a/synced"
"$tfs" snapshot create "$b/synced" first >/dev/null
equals_source "$b/synced/.snapshots/first"
equals_source "$b/synced"
expect $files count_lines 'RENME.* \.[0-9]\.' <("$tfs" changelog "$b")
mkdir "$a/counted"
is_queued "$a" python3 -c '
import os, sys
for number in range(int(sys.argv[2])):
    with open(f"{sys.argv[1]}/draft", "w") as file:
        file.write("12345")
    os.makedirs(f"{sys.argv[1]}/{number % 2}", exist_ok=True)
    os.replace(f"{sys.argv[1]}/draft", f"{sys.argv[1]}/{number % 2}/{number % 8}")' "$a/counted" $files
has_totals() {
  "$tfs" du --json "$b/counted/1" | python3 -c '
import json, sys
top = json.load(sys.stdin)[0]
sys.exit([top[key] for key in ("source", "settled", "files", "apparent_bytes")] != ["totals", True, 4, 20])'
}
until_true 60 has_totals

echo "-- git"
git init -q "$a/repository"
is_queued "$a" git --git-dir "$a/repository/.git" --work-tree source add .
git --git-dir "$b/repository/.git" fsck --no-progress --no-dangling 2>said || fail "$(cat said)"
expect $files count_lines . <(find "$b/repository/.git/objects" -type f -links 1)

echo "-- a user's key, under quotas"
install -d -o 1000 -g 1000 "$a/home" "$a/home/project"
"$tfs" project -p 7 -s "$a/home/project"
"$tfs" setquota -u 1000 -B 1G -I 100000 "$a"
minicluster mount "$WORK/user" -o "key=$(make_key user --path /home --uid 1000 --gid 1000)" >/dev/null
is_queued "$WORK/user" "${alice[@]}" rsync -a source/ "$WORK/user/synced"
equals_source "$b/home/synced"
"${alice[@]}" mkdir "$WORK/user/cases"
"${alice[@]}" /usr/bin/python3 -m queued_renames coherence "$WORK/user/cases" "$b/home/cases"
"${alice[@]}" /usr/bin/python3 - "$WORK/user/cases" "$WORK/user/project" <<'PYTHON'
import os, sys
from async_dirops import take_hold
from queued_renames import error_of
for directory in sys.argv[1:]:
    take_hold(directory)
open(f"{sys.argv[1]}/file", "x").close()
for call in os.rename, os.link:
    assert error_of(call, f"{sys.argv[1]}/file", f"{sys.argv[2]}/file") == "EXDEV"
PYTHON

for case in coherence readers locks absent_names; do
  echo "-- $case"
  python3 -m queued_renames $case "$a" "$b"
done

echo "-- without the parameter, each rename waits"
"$tfs" set_param queued-renames=off "$a"
until_true 60 follows no
before=$(counter "$a" mds.rename)
rsync -a source/ "$a/waited"
expect $((before + files)) counter "$a" mds.rename
! grep "may have been lost" "$cluster"/log/client*.log || fail "a change has failed"
"$tfs" fsck "$b"
