# A tree with every kind of entry, on two MDTs, is removed with rm -rf during a failover. One command restores it with few
# requests and without copying data. It is then equal in every attribute, and so are the totals and the quota usage.
# Sanitized: the walk waits for recalls and for another MDT.
# Time limit: 4800 s
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without copies manager # More servers would slow the short form down.
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
other=$WORK/other tree=$mnt/tree
files=$(by_form 500 100000)
[ -z "${TRAINFS_SANITIZER:-}" ] || files=500
up_options=(--mdts-per-mds 2 --ost-term 5)
mount_options=node=gpu7
start_with_trash 2 "$mnt" "$other"
until_true 60 active_mdts "$mnt" 2
await_osts_of_mdt1 0 1

"$tfs" mkdir -i 0 "$tree" "$mnt/outside" "$tree/near"
"$tfs" mkdir -i 1 "$tree/far"
"$tfs" mkdir -i 0 "$tree/far/back"
"$tfs" mkdir -c 2 -i 1 "$tree/far/striped"
"$tfs" mkdir -i 1 "$tree/project"
"$tfs" project -s -p 7 "$tree/project"
"$tfs" setstripe --copies 1 -c 2 -S 128K "$tree/project"
mkdir "$tree/project/inner" "$tree/far/striped/inner"
for name in project/inner/file far/striped/{1..8} far/striped/inner/file far/back/file; do echo "$name" >"$tree/$name"; done
setfacl -m u:1234:rwx -m d:u:1234:r "$tree/far/striped"
fill_varied "$tree/near"
fill_varied "$tree/far"
echo outside | tee "$mnt"/outside/{1,2} >/dev/null
ln "$mnt/outside/1" "$tree/near/outside"
ln "$mnt/outside/2" "$tree/far/outside"
ln "$tree/near/mixed" "$tree/far/across"
ln "$tree/far/small" "$tree/near/across"
ln "$tree/far/back/file" "$tree/far/striped/link"
touch -a -d 2002-03-04T05:06:07.891Z "$tree"/{near,far}/fifo
chmod 3555 "$tree/far/back"

# The long names make the output of rm -v exceed a pipe.
"$tfs" setstripe -E 64K -L mdt -E -1 "$tree/near/empty" "$tree/far/empty"
for bulk in "$tree"/{near,far}/empty; do
  setfacl -d -m u:1234:rw "$bulk"
  python3 - "$bulk" $((files / 2)) <<'PYTHON'
import os, sys
for number in range(int(sys.argv[2])):
    directory = f"{sys.argv[1]}/{number // 500:0250}"
    if number % 500 == 0:
        os.mkdir(directory)
    path = f"{directory}/{number:0100}"
    if number % 50 == 49:
        os.link(f"{directory}/{number - 1:0100}", path)
    else:
        with open(path, "w") as file:
            file.write(str(number))
PYTHON
done

# What `describe` leaves out. Its reads would change other access times than those of the pipes.
details() { # DIRECTORY
  cd "$1" || return
  find . -printf '%p %n\n' | LC_ALL=C sort
  stat -c '%x %w' {near,far}/fifo
  "$tfs" project -r project | sort
  "$tfs" project -d project
  "$tfs" getstripe --copies project/inner/file
  for directory in . near far far/back far/striped far/striped/inner project; do
    "$tfs" getdirstripe -i "$directory"
    "$tfs" getdirstripe -c "$directory"
  done
}
totals() { # DIRECTORY
  "$tfs" du --json "$1" | python3 -c '
import json, sys
(found,) = json.load(sys.stdin)
print(*(found[key] for key in ("files", "directories", "apparent_bytes", "allocated_bytes", "further_names", "source")))
sys.exit(not found["settled"])'
}
usage() { for owner in "-u 0" "-u 1234" "-g 4321" "-p 7"; do used "$owner"; done; }
requests() { echo $(($(counter "$mnt" mds.questions) + $(counter "$mnt" mds.changes))); }

describe "$other/tree" >before
(details "$other/tree") >details-before
until_true 60 totals "$mnt" >/dev/null
totals_before=$(totals "$mnt") usage_before=$(usage)
names=$(find "$tree" ! -type d -printf x | wc -c) directories=$(find "$tree" -type d -printf x | wc -c)
fsck_is_clean

echo "-- the leader dies during rm -rf"
name=$(await_leader)
leader_pid=$(minicluster pid "$name")
mkfifo progress
rm -rfv "$tree" >progress &
removing=$!
exec 7<progress
head -n $((files / 4)) <&7 >/dev/null
frozen=$leader_pid
at_exit=(thaw "${at_exit[@]}")
kill -STOP "$frozen"
kill -0 $removing || fail "rm has ended before the failover"
cat <&7 >/dev/null &
reading=$!
exec 7<&-
minicluster kill "$name"
frozen=""
wait $removing || fail "rm has failed"
wait $reading
minicluster start "$name"

echo "-- the files are gone"
for at in "$mnt" "$other"; do expect outside ls -A "$at"; done
expect $'1\n1' stat -c %h "$other"/outside/{1,2}
count_files() { totals "$mnt" | cut -d' ' -f1-3; }
expect_soon "2 2 16" count_files
for owner in "-u 1234" "-g 4321" "-p 7"; do expect_soon "0 0" used "$owner"; done
expect "0 root gpu7 $names $directories tree directory" removals "uid user node files directories path type" "$mnt"
fsck_is_clean

echo "-- one command restores them"
objects() { find "$cluster"/ost*/objects -type f -printf '%f\n' | sort -u; }
objects >objects-before
before=$(requests) begun=$SECONDS
expect "0 $names $directories" outcome restore "$tree"
spent=$(($(requests) - before))
echo "$names files took $spent requests and $((SECONDS - begun)) s"
# A step ends after half a second, so a small tree on a busy machine needs an allowance.
limit=$((files < 10000 ? files / 50 + 10 + 2 * (SECONDS - begun) : files / 50))
((spent > 0 && spent < limit)) || fail "$spent requests; the limit is $limit"
objects | diff objects-before - || fail "the restore has changed the objects"

equals "$other/tree" before
(details "$other/tree") | diff details-before - || fail "the details differ"
expect "$(stat -c %i "$other"/outside/{1,2})" stat -c %i "$other"/tree/{near,far}/outside
expect_soon "$totals_before" totals "$mnt"
expect_soon "$usage_before" usage
expect "" entries "$mnt"
expect "$tree has been restored already" "$tfs" trash restore "$tree"
fsck_is_clean

echo "-- the end of the trash takes nothing from restored files"
"$tfs" set_param trash=off "$mnt"
fsck_is_clean
minicluster remount "$other"
equals "$other/tree" before
"$tfs" rm -r "$tree" "$mnt/outside"
nothing_leaks
