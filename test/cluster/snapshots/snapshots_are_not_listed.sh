# No listing or walk meets .snapshots, but a lookup always finds it. An ordinary directory of that name is listed.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # They have no part in a listing.
up_options=(--mdts 2)
other=$WORK/other
start_cluster 2 "$mnt" "$other"
mkdir "$mnt/top"
top=$mnt/top

echo "-- after opendir, and in a directory that this mount has made"
mkdir "$top/opened"
echo data >"$top/opened/file"
python3 - "$top/opened" "$tfs" snapshot create "$other/top/opened" one <<'END'
import os, subprocess, sys
entries = os.scandir(sys.argv[1])
subprocess.run(sys.argv[2:], check=True)
names = [entry.name for entry in entries]
assert names == ["file"], names
END

echo "-- a complete listing does not answer the lookup"
for number in $(seq 50); do [ ! -e "$top/opened/absent$number" ] || fail "absent$number exists"; done
expect data cat "$top/opened/.snapshots/one/file"

echo "-- after a restart of the client"
(
  cd "$top/opened"
  env -C / "$tfs" client restart "$mnt"
  expect file ls -A
)

echo "-- in striped directories, and as the only entry"
until_true 60 "$tfs" mkdir -i 1 "$top/remote" # The second MDT has registered.
for number in $(seq "$(by_form 4 20)"); do # The hash of the name decides which MDT has the entry.
  name=striped$number
  "$tfs" mkdir -c 2 "$top/$name"
  "$tfs" snapshot create "$other/top/$name" empty >/dev/null
  expect "" ls -A "$top/$name"
  said=$(rmdir "$top/$name" 2>&1) && fail "$name has been removed with its snapshot"
  [[ $said == *"not empty"* ]] || fail "$said"
  touch "$top/$name"/{a,b,c,d}
  expect $'a\nb\nc\nd' ls -A "$other/top/$name"
  expect empty ls -A "$top/$name/.snapshots"
done

echo "-- walks"
mkdir -p "$top/ordinary/.snapshots"
for mount in "$mnt" "$other"; do
  expect "$mount/top/ordinary/.snapshots" find "$mount/top" -name .snapshots
  expect "$mount/top/ordinary/.snapshots" "$tfs" find "$mount/top" -name .snapshots
done
