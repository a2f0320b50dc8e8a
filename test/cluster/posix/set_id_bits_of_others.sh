# A user who may write another user's set-ID file can change its data, which clears the bits. Nothing else clears them.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
start_cluster 1
python3 - "$mnt" <<'PYTHON'
import os, sys

os.chdir(sys.argv[1])
with open("source", "wb") as file:
    file.write(b"s" * 100)
source = os.open("source", os.O_RDONLY)


def as_other_user(mode, call, groups=()):
    """Returns the errno of the call and the mode afterwards."""
    name = f"file{len(os.listdir())}"
    os.mknod(name)
    os.chmod(name, mode)
    if (child := os.fork()) == 0:
        os.setgroups(groups)
        os.setgid(65534)
        os.setuid(65534)
        try:
            call(name)
        except OSError as error:
            os._exit(error.errno)
        os._exit(0)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), os.stat(name).st_mode & 0o7777


def writer(name):
    return os.open(name, os.O_WRONLY)


for mode in 0o4777, 0o2777:
    assert as_other_user(mode, lambda name: os.posix_fallocate(writer(name), 0, 8192)) == (0, 0o777)
    assert as_other_user(mode, lambda name: os.copy_file_range(source, writer(name), 100, 0)) == (0, 0o777)
    assert as_other_user(mode, lambda name: os.sendfile(writer(name), source, 0, 100)) == (0, 0o777)
    assert as_other_user(mode, lambda name: os.chown(name, -1, -1)) == (1, mode)
    assert as_other_user(mode, lambda name: os.fchown(writer(name), -1, -1))[1] == mode

# Without group execute permission, members of the group keep the set-group-ID bit.
for change in (
    lambda name: os.write(writer(name), b"data"),
    lambda name: os.ftruncate(writer(name), 1),
    lambda name: os.truncate(name, 0),
    lambda name: os.posix_fallocate(writer(name), 0, 8192),
):
    assert as_other_user(0o2666, change) == (0, 0o666)
    assert as_other_user(0o6666, change, groups=[0]) == (0, 0o2666)
PYTHON
