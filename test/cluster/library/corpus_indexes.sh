# tfs index, the binary indexes of shards, the datasets for JSONL, tar and token files, and ShardWriter.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without all # The datasets only read files.
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
# shellcheck source=test/lib/harness/python_packages.sh
. "$ROOT/test/lib/harness/python_packages.sh"
/usr/bin/python3 -c 'import numpy' || skip "there is no python3-numpy"
need_small_packages lz4 xxhash zstandard
small=$("$python" -c 'import sysconfig; print(sysconfig.get_path("platlib"))')
start_cluster 1
seeded
PYTHONPATH=$PYTHONPATH:$small TRAINFS_SEED=$seed MDS=$(mds_address) MNT=$mnt \
  /usr/bin/python3 "$ROOT/test/cluster/library/corpus_indexes.py"
