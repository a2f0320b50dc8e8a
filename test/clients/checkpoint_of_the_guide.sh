# save_checkpoint() of the training guide repeats a step with another number of ranks, after a crash at each of its lines.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # More servers would slow the short form down.
/usr/bin/python3 -c 'import importlib.util as u, sys; sys.exit(not u.find_spec("torch"))' || skip "there is no python3-torch"
up_options=(--mdts "$(by_form 1 2)")
start_cluster 3 "$WORK/a" "$WORK/b"
unshare --net true || skip "no network namespace can be made here"
TRAINFS_FORM=$TRAINFS_FORM unshare --net sh -c 'ip link set lo up && exec "$@"' - \
  /usr/bin/python3 "$ROOT/test/clients/checkpoint_of_the_guide.py" "$WORK/a" "$WORK/b"
