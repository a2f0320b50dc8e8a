# Unmodified packages from PyPI: pandas, PyArrow and Hugging Face datasets on trainfs://, the
# clients hdfs and fsspec on the WebHDFS gateway, and webdataset on packed shards.
# Full only: it installs 1.5 GB of packages from PyPI.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
# shellcheck source=test/lib/harness/python_packages.sh
. "$ROOT/test/lib/harness/python_packages.sh"
need_python_packages
start_cluster 3
chmod 1777 "$mnt"
start_gateway "$(cluster_source)" --listen=127.0.0.1:0

# The installed package has the library in it, and registers itself with fsspec.
cp -r "$ROOT/python" source
"$python" -m pip install -q --no-deps --no-build-isolation --target installed ./source
env -u TRAINFS_LIBRARY PYTHONPATH="$WORK/installed" MDS="$(mds_address)" MNT="$mnt" HF_UPDATE_DOWNLOAD_COUNTS=0 HF_HOME="$WORK/hf" \
  CLUSTER="$cluster" no_proxy='*' "$python" -m pytest -q -p no:cacheprovider --basetemp="$WORK/pytest" "$ROOT/test/clients/without_a_mount.py"
