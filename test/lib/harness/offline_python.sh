# shellcheck shell=bash
# offline_python ARGUMENT...: runs the Python that has the packages from PyPI, in a network namespace of its own. It
# reaches trainfs only through mounts, and may use any port. Source this after lib.sh.
: "${ROOT:?}" "${WORK:?}"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
# shellcheck source=test/lib/harness/python_packages.sh
. "$ROOT/test/lib/harness/python_packages.sh"
unshare --net true || skip "no network namespace can be made here"
if [ "${debian_python:-no}" = yes ]; then # It has only Debian's PyTorch, but needs no download.
  python=/usr/bin/python3
  "$python" -c 'import importlib.util as each; assert each.find_spec("torch")' || skip "there is no python3-torch"
else
  need_python_packages
fi

offline_python() {
  PYTHONPATH=$PYTHONPATH:$ROOT/test/clients HF_HOME=$WORK/huggingface HF_HUB_OFFLINE=1 HF_HUB_DISABLE_TELEMETRY=1 \
    MASTER_ADDR=127.0.0.1 MASTER_PORT=29500 OMP_NUM_THREADS=1 \
    unshare --net sh -c 'ip link set lo up && exec "$@"' - "${python:?}" "$@"
}
