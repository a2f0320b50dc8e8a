# Random training loops get each sample once in each epoch. The full form draws from the frameworks too.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/offline_python.sh
debian_python=$(by_form yes no) . "$ROOT/test/lib/harness/offline_python.sh"
seeded
TRAINFS_SEED=$seed ROUNDS=$(by_form 8 30) offline_python "$ROOT/test/clients/loader_loops.py"
