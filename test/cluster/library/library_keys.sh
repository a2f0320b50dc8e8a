# A process that is not root needs a key for libtrainfs, and gets no more than the key allows.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
start_cluster 2
mkdir -p "$mnt/home/own" "$mnt/data"
chown 2001:3001 "$mnt/home/own"
head -c 300000 /dev/urandom >"$mnt/data/public"
install -m 600 /dev/null "$mnt/data/private"
cp "$mnt/data/public" public

# The checkout may be closed to other users, so each script loads all it needs before it gives up root.
as_user_with() { # KEY CODE
  local key=
  [ -z "$1" ] || install -m 600 -o 2001 "$1" "${key:=$WORK/user.key}"
  TRAINFS_KEY=$key TRAINFS_KEY_DIR=$WORK/no-keys /usr/bin/python3 -c "
import errno, multiprocessing.popen_fork, os, trainfs, trainfs._native
trainfs._native.library()
public = open('public', 'rb').read()
os.setgroups([]); os.setgid(3001); os.setuid(2001)
def error(function, *arguments):
    try: function(*arguments)
    except OSError as failure: return errno.errorcode[failure.errno]
volume = trainfs.Volume('$(mds_address)', 'trainfs', encrypt=bool('$key'))
$2"
}
chmod 755 "$WORK"

expect EACCES as_user_with "" "print(error(volume.mount))"
expect "True EACCES EACCES 2001" as_user_with "$(make_key own --uid 2001)" "
root = volume.mount().as_user(0, 0)
def child(): root.fopen('home/own/f', 'w').write(volume.read_many(['data/public'])[0])
process = multiprocessing.get_context('fork').Process(target=child); process.start(); process.join()
print(volume.read_many(['home/own/f']) == [public], error(root.fopen, 'data/private'), error(root.mkdir, 'new'),
      volume.stat('home/own/f').st_uid)"
expect "True ['private', 'public'] EROFS EACCES" as_user_with "$(make_key job --path /data --read-only)" "
volume.mount()
print(volume.read_many(['../public']) == [public], sorted(volume.listdir('/..')), error(volume.mkdir, 'new'),
      error(volume.read_many, ['private']))"
expect "EACCES None" as_user_with "$(make_key squashed --root-squash)" "
volume.mount()
print(error(volume.as_user(0, 0).fopen, 'data/private'), error(volume.as_user(2002, 3002).fopen, 'data/public'))"
