# The trash is off until it is turned on. It passes over new files, and entries expire on all MDTs, whatever the times of
# the files. A restore reports what is missing.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # More servers would slow the short form down.
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
up_options=(--mdts 2)
start_cluster 2
top=$mnt/top tree=$mnt/top/tree
"$tfs" mkdir -i 0 "$top"
set_param() { "$tfs" set_param "$@" "$mnt"; }
write_and_remove() { # FILE
  echo data >"$1"
  touch -d 2001-02-03 "$1"
  rm "$1"
  sync "${1%/*}"
}

echo "-- off"
write_and_remove "$top/file"
refused 1 "the trash is off" "$tfs" trash restore "$top/file"
until_true 60 no_objects

echo "-- a new file with an old mtime"
set_param trash=24h trash-min-age=1h
write_and_remove "$top/file"
expect "1 nothing" outcome restore "$top/file"
until_true 60 no_objects

# remove_in_two_parts FUNCTION: one process removes sub/first, and the rest of the tree after the function has returned.
remove_in_two_parts() {
  mkdir -p "$tree/sub"
  echo data | tee "$tree"/sub/{first,second} >/dev/null
  {
    until_true 60 test ! -e "$tree/sub/first"
    sync "$tree/sub"
    "$1" >&2
  } | python3 -c '
import os, shutil, sys
os.unlink(sys.argv[1] + "/sub/first")
sys.stdin.read()
shutil.rmtree(sys.argv[1])' "$tree"
}

echo "-- a part of a tree was too new"
keep_any_age() { set_param trash-min-age=0; }
remove_in_two_parts keep_any_age
expect "1 1 2 incomplete:top/tree/sub" outcome restore "$tree"
expect "1 0 0 incomplete:top/tree/sub" outcome restore "$tree"
expect second ls "$tree/sub"

echo "-- a part of a tree has expired"
expire() {
  set_param trash=1s
  expect_soon "" entries "$mnt"
}
expire_and_go_on() {
  expect top/tree/sub/first entries "$tree"
  expire
  set_param trash=24h
}
remove_in_two_parts expire_and_go_on
refused 1 "tree/sub: .*purged" "$tfs" trash restore "$tree"
expect data cat "$tree"/sub/*
rm -r "$tree"

echo "-- a tree on two MDTs expires"
"$tfs" mkdir -i 1 "$mnt/far"
keeps_on_mdt1() { # It gets the parameters later.
  write_and_remove "$mnt/far/probe"
  [ -n "$(entries "$mnt/far")" ]
}
until_true 60 keeps_on_mdt1
"$tfs" mkdir -c 2 "$mnt/far/striped"
seq -f "$mnt/far/%.0f" "$(by_form 600 30000)" | xargs touch
for name in {1..6}; do echo data >"$mnt/far/striped/$name"; done
echo data >"$top/future"
touch -d 2100-01-01 "$top/future"
ln "$top/future" "$mnt/far/link"
"$tfs" rm -r "$mnt/far" "$top"
[ "$(stored_bytes)" -gt 0 ] || fail "the trash has kept no data"
expire
until_true 60 no_objects
expect "1 nothing" outcome restore "$mnt/far"
fsck_is_clean
