# Working directories, listings, deleted files, running programs, writers, mappings, locks and waits for locks survive a
# restart and a crash of the client, and its caches stay coherent. The full form repeats this with other options.
# Old kernel: it cannot resend requests, and caches entries differently.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"

check() { # VARIANT
  local a=$WORK/a b=$WORK/b hows=(restart crash)
  [ "$TRAINFS_FORM" = short ] || hows+=(restart+restart crash+restart+crash)
  case $1 in
    no-resend) export TRAINFS_HIDE_RESEND=1 ;;
    encrypt) mount_options=encrypt ;;
    mdts) up_options=(--mdts 2) ;;
    single) cluster_without all ;; # One copy and short-circuit reads take other paths.
    lookupcache=*) mount_options=$1 ;;
  esac
  start_cluster 2 "$a" "$b"
  if [ "$1" = mdts ]; then
    "$tfs" mkdir -c 2 "$a/striped"
    "$tfs" mkdir -i 1 "$a/striped/remote"
    python3 -m restart_state "$a/striped/remote" "$b/striped/remote" restart crash
    a+=/striped b+=/striped
  fi
  python3 -m restart_state "$a" "$b" "${hows[@]}"
  evicted_nobody
  [ "$TRAINFS_FORM" = full ] || return 0
  # No handle of a predecessor keeps a deleted file.
  rm -rf "${b:?}"/*
  until_true 60 no_objects
}

# shellcheck source=test/lib/harness/side_by_side.sh
. "$ROOT/test/lib/harness/side_by_side.sh"
for variant in $(by_form plain "plain no-resend encrypt mdts single lookupcache=all lookupcache=none"); do
  side_by_side check "$variant"
done
