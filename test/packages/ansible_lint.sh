# deploy/ansible passes ansible-lint at its strictest profile, without a network.
# Full only: it downloads Ansible.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/ansible/current.sh
. "$ROOT/test/lib/ansible/current.sh"
need_current_ansible
unshare --net true || skip "this machine does not allow network namespaces"
cp -R "$ROOT/deploy/ansible" "$WORK/" # The linter writes into the project.
lint() {
  env --chdir="$WORK/ansible" HOME="$WORK" LC_ALL=C.UTF-8 PATH="$current_ansible/bin:$PATH" \
    unshare --net ansible-lint --offline --strict --nocolor --profile=production </dev/null 2>&1 | tee "$WORK/said"
}
lint
grep -q "Profile 'production' was required, and it passed" "$WORK/said" || fail "the profile has not been checked"

echo "-- the linter does read the playbooks"
sed -i 's/name: Mount$/name: mount/' "$WORK/ansible/site.yml"
! lint || fail "the linter has missed a finding"
grep -qF 'name[casing]' "$WORK/said" || fail "the linter has failed for another reason"
