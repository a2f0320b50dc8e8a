# DeepSpeed's ZeRO on 2 ranks: it saves, then its node dies, ranks and mount; on another mount it goes on from there.
# Full only: it installs 1.5 GB of packages from PyPI.
. "$ROOT/test/cluster/lib.sh"
. "$ROOT/test/lib/harness/python_packages.sh"
need_python_packages
start_cluster 4 "$WORK/a" "$WORK/b"
"$python" "$ROOT/test/clients/deepspeed_zero.py" "$WORK/a" "$WORK/b" \
  "$ROOT/tools/minicluster" kill "$cluster" client0
