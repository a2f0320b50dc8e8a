# need_python_packages: sets `python` to a Python that has the packages of python_packages.txt, from PyPI with pip as
# this machine has it set up; skips the test where they cannot be had. Sourced after test/cluster/lib.sh.
# They are in a virtual environment (1.5 GB) below TRAINFS_TEST_PYTHON, which later runs and other checkouts find there:
# one for each list of packages and version of Python. The first test that needs one makes it, the others wait.
. "$ROOT/test/lib/preload/without_cuda.sh"
packages=$ROOT/test/lib/harness/python_packages.txt
environments=${TRAINFS_TEST_PYTHON:-/var/cache/trainfs-test-python}
install_seconds=400    # of the 600 that tools/test gives to a script
unused_days=7          # until the environment of another list is removed

need_python_packages() {
  local name environment waited=no lock
  name=$({ /usr/bin/python3 -VV; cat "$packages" "$ROOT/test/lib/preload/without_cuda.sh"; } |
    sha256sum | cut -c 1-12)
  environment=$environments/$name
  mkdir -p "$environments"
  exec {lock}>"$environments/lock"
  flock -n "$lock" || { waited=yes; flock "$lock"; }
  if [ ! -e "$environment/complete" ]; then
    [ $waited = no ] || skip "another test could not get the packages of $packages"
    make_environment "$environment"
  fi
  touch "$environment/complete"
  exec {lock}>&-
  python=$environment/bin/python
}

# need_small_packages NAME...: the same with only those packages of the list, which is quick enough for the fast run.
need_small_packages() {
  local wanted environment lock
  wanted=$(IFS='|' && grep -E "^($*)==" "$packages")
  environment=$environments-small/$({ /usr/bin/python3 -VV; echo "$wanted"; } | sha256sum | cut -c 1-12)
  mkdir -p "$environment"
  exec {lock}>"$environment.lock"
  flock "$lock"
  if [ ! -e "$environment/complete" ]; then
    /usr/bin/python3 -m venv --clear "$environment" || skip "there is no python3-venv"
    pip_install "$environment" --compile $wanted >"$environment/log" 2>&1 ||
      skip "pip cannot install $*: $(tail -n 1 "$environment/log")"
    touch "$environment/complete"
  fi
  exec {lock}>&-
  python=$environment/bin/python
}

make_environment() { # DIRECTORY, with the lock held: one that is not complete was left by a run that was killed
  local each
  find "$environments" -mindepth 1 -maxdepth 1 -type d | while read -r each; do
    [ -n "$(find "$each" -maxdepth 1 -name complete -mtime -$unused_days)" ] || rm -rf "$each"
  done
  /usr/bin/python3 -m venv "$1" || skip "there is no python3-venv"
  # What builds comes first: DeepSpeed is source.
  { pip_install "$1" $(grep -E '^(setuptools|wheel)=' "$packages") &&
    pip_install "$1" --no-build-isolation -r "$packages"; } >"$1/log" 2>&1 ||
    skip "pip does not get the packages of $packages: $(tail -n 1 "$1/log")"
  without_cuda "$(echo "$1"/lib/python3*/site-packages/torch/lib)" || fail "no library in place of CUDA's"
  "$1/bin/python" -c "import torch" || fail "torch does not work without CUDA"
}

pip_install() { # DIRECTORY ARGUMENT...
  timeout --foreground $install_seconds "$1/bin/pip" install --no-deps --no-cache-dir --no-compile "${@:2}"
}
