# A fresh clone of the last commit installs into an empty prefix, and works without the clone.
# Full only: it builds the programs again, from the compiler cache.
# Time limit: 1800 s
# shellcheck source=test/packages/lib.sh
. "$ROOT/test/packages/lib.sh"
[ -e "$ROOT/.git" ] || skip "the source tree is not a git checkout"
prefix=/opt/empty-prefix
git clone --quiet "file://$ROOT" "$WORK/clone"
commit=$(git -C "$WORK/clone" rev-parse HEAD)
env -u TRAINFS_COMMIT "$WORK/clone/tools/build" "$WORK/clone/build" --prefix=$prefix -Dtests=false

start_container host
inside meson install -C "$WORK/clone/build" --no-rebuild --quiet
mv "$WORK/clone" "$WORK/hidden"
container_path=$prefix/bin:$container_path
[[ $(inside tfs --version) == *"(commit ${commit:0:12})" ]] || fail "$(inside tfs --version) is not $commit"
start_and_mount
run_readme_example
unmount_and_stop

mv "$WORK/hidden" "$WORK/clone"
inside ninja -C "$WORK/clone/build" uninstall >/dev/null
expect "" inside find /opt /sbin/ -path "$prefix/*" ! -type d -o -name '*mount.*trainfs'
