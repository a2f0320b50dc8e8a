# pip installs the package from a git URL, and the package finds the library of an unpacked tarball.
# Full only: pip and setuptools take several seconds.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
/usr/bin/python3 -c 'import setuptools, pip, wheel' || skip "there is no python3-pip"
mkdir -p clone/packaging tarball/bin tarball/lib path
cp -R "$ROOT/pyproject.toml" "$ROOT/python" clone/
cp -R "$ROOT/packaging/pip" clone/packaging/
git -C clone init -q
git -C clone add .
git -C clone -c user.name=test -c user.email=test@localhost commit -qm source
install /dev/null tarball/bin/tfs
ln -s "$WORK/tarball/bin/tfs" path/
ln -s "$build/src/library/libtrainfs.so.1" tarball/lib/

unset TRAINFS_LIBRARY
for source in ./clone ./clone/python "git+file://$WORK/clone" "git+file://$WORK/clone#subdirectory=python"; do
  rm -rf installed
  /usr/bin/python3 -m pip install -q --no-index --no-cache-dir --no-build-isolation --target installed "$source"
  grep -q trainfs.fsspec installed/trainfs-*.dist-info/entry_points.txt || fail "$source does not register with fsspec"
  expect True env PATH="$WORK/path" PYTHONPATH="$WORK/installed" /usr/bin/python3 -c \
    'import trainfs; trainfs.shutdown(); print("libtrainfs" in open("/proc/self/maps").read())'
done

# The manual's commands also ask for the packages of the extra. Stubs stand in for them.
for package in numpy torch; do
  mkdir -p "stubs/$package-2.0.dist-info"
  printf 'Metadata-Version: 2.1\nName: %s\nVersion: 2.0\n' "$package" >"stubs/$package-2.0.dist-info/METADATA"
done
/usr/bin/python3 -m pip wheel -q --no-index --no-cache-dir --no-build-isolation -w clone/build/packages ./clone
/usr/bin/python3 -m venv --without-pip --system-site-packages environment
pip="$WORK/environment/bin/python -m pip install --dry-run --no-index --no-cache-dir --no-build-isolation"
sed -n "s|git+URL|git+file://localhost$WORK/clone|; s|^pip install|$pip|p" "$ROOT/docs/users/python.md" >commands
env -C clone PYTHONPATH="$WORK/stubs" bash -e "$WORK/commands" >pip.log
expect 3 count_lines '^Requirement already satisfied: torch' pip.log
