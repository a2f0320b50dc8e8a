# shellcheck shell=bash
# Source this after test/cluster/lib.sh.

# need_current_ansible: sets $current_ansible to a cached virtual environment with the packages of requirements.txt.
need_current_ansible() {
  local list=$ROOT/test/lib/ansible/requirements.txt lock
  current_ansible=${TRAINFS_TEST_PYTHON:-/var/cache/trainfs-test-python}-ansible
  current_ansible+=/$({ /usr/bin/python3 -VV && cat "$list"; } | sha256sum | cut -c 1-12)
  mkdir -p "$current_ansible"
  exec {lock}>"$current_ansible.lock"
  flock "$lock"
  if [ ! -e "$current_ansible/complete" ]; then
    /usr/bin/python3 -m venv --clear "$current_ansible" || skip "there is no python3-venv"
    "$current_ansible/bin/pip" install --no-deps --no-cache-dir -r "$list" >"$current_ansible/log" 2>&1 ||
      skip "pip cannot install Ansible: $(tail -n 1 "$current_ansible/log")"
    touch "$current_ansible/complete"
  fi
  exec {lock}>&-
}
