# ParquetDataset against pyarrow's own reader: types, hub directories, bad files, and the cache that workers share.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without all # The dataset only reads files.
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
# shellcheck source=test/lib/harness/python_packages.sh
. "$ROOT/test/lib/harness/python_packages.sh"
if [ "$TRAINFS_FORM" = full ]; then # with PyTorch's workers
  need_python_packages
else
  need_small_packages numpy pyarrow PyYAML
fi
start_cluster 1
seeded
TRAINFS_SEED=$seed MNT=$mnt URL=trainfs://$(mds_address)/trainfs \
  "$python" "$ROOT/test/clients/parquet_datasets.py"
