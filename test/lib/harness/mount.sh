# For tests that use mount(8) itself.

# Puts the helper where mount(8) looks for it, unless one is installed.
install_helper() {
  for name in mount.trainfs mount.fuse.trainfs; do
    [ -e "/sbin/$name" ] && continue
    ln -s "$build/tools/mount.trainfs" "/sbin/$name"
    at_exit+=("rm -f /sbin/$name")
  done
}
