# What is mounted on a directory stays there while another client works on the same tree: the kernel forgets the names that are
# changed, and no others. With lookupcache=none it keeps none.
. "$ROOT/test/cluster/lib.sh"
short_form_without all # It needs much CPU time.
cluster_keeps write-behind

tops=()
put_on_top() { # DIRECTORY
  mkdir "$1"
  mount -t tmpfs none "$1"
  at_exit+=("umount $1")
  touch "$1/here"
  tops+=("$1")
}
still_there() {
  local top
  for top in "${tops[@]}"; do [ -e "$top/here" ] || fail "what was mounted on $top is gone after $*"; done
}

exchange() { # PATH PATH: renameat2(2) with RENAME_EXCHANGE
  python3 - "$@" <<'END'
import ctypes, sys
one, other = (path.encode() for path in sys.argv[1:])
sys.exit(ctypes.CDLL(None).renameat2(-100, one, -100, other, 2))
END
}

# More than the MDS recalls one by one: then it takes the names of the whole directory back.
change_names() { # MOUNT OTHER: the other one changes them
  local a=$1 b=$2 i
  for ((i = 0; i < 50; i++)); do
    touch "$b/job/$i"
    [ -e "$a/job/$i" ] || fail "$a does not show what $b has made"
    mv "$b/job/$i" "$b/$i"
    [ -e "$a/$i" ] || fail "$a does not show what $b has renamed"
    [ ! -e "$a/job/$i" ] || fail "$a shows the old name of what $b has renamed"
    rm "$b/$i"
    [ ! -e "$a/$i" ] || fail "$a shows what $b has removed"
    still_there "$i changes"
  done
  for ((i = 0; i < 100; i++)); do touch "$b/job/more$i"; done
  still_there "many changes that nobody looked at"
  chown 1 "$b/job"
  [ "$(stat -c %u "$a/job")" = 1 ] || fail "$a does not show the new owner"
  still_there "a chown"
  touch "$a/job/1" "$a/job/2"
  exchange "$a/job/1" "$a/job/2"
  rm "$a"/job/[0-9]* "$a"/job/more*
  still_there "changes of its own"
}

with_names() { # lease|all|none
  local a=$WORK/a b=$WORK/b
  start_cluster 1 "$a" "$b"
  if [ "$1" = none ]; then
    grep -q "entry_leases *no: -o lookupcache=none" <("$tfs" features "$a") || fail "names are cached"
  elif [ "$1" = all ]; then
    grep -q "epochs *no" <("$tfs" features "$a") || fail "lookupcache=all does not fall back to leases"
  fi
  mkdir "$a/job"
  put_on_top "$a/job/scratch"
  put_on_top "$a/other"
  change_names "$a" "$b"
  expect "" ls "$b/job/scratch"
}

top=$WORK
for names in lease all none; do
  (
    echo "-- lookupcache=$names"
    WORK=$top/$names cluster=$WORK/cluster mount_options=lookupcache=$names
    mkdir "$WORK"
    cd "$WORK"
    with_names $names
  )
done
