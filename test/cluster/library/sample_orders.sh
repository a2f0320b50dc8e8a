# The sampler's orders, mixes and resumption with other numbers of ranks, without PyTorch or a cluster.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
/usr/bin/python3 -c 'import importlib.util as each; assert each.find_spec("numpy")' || skip "there is no python3-numpy"
seeded
TRAINFS_SEED=$seed ROUNDS=$(by_form 25 1000) /usr/bin/python3 "$ROOT/test/cluster/library/sample_orders.py"
