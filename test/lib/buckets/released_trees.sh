# For the tests of backups and snapshots of released files. Source this after buckets.sh.
# shellcheck shell=bash disable=SC2154

# describe_released DIRECTORY: the names, attributes and origins below it. It reads no data.
describe_released() (
  cd "$1" || exit
  export LC_ALL=C
  find . -mindepth 1 \( -type d -printf '%p %M %U %G\n' -o -printf '%p %M %U %G %s %T@ %n\n' \) | sort
  find . -mindepth 1 -print0 | sort -z | xargs -0 getfattr -h -d -m '^(user|security|system\.posix)'
  "$tfs" find . -L released -print0 | sort -z | xargs -0 -r "$tfs" hsm_state --json |
    grep -oE '"(path|bucket|key|version|etag)": ?("[^"]*"|null)'
)
released_equal() { describe_released "$1" | diff "$2" - || fail "$1 differs from $2"; } # DIRECTORY FILE

# vary_released DIRECTORY: gives its released files a, b, c and d every kind of attribute.
vary_released() (
  cd "$1" || exit
  mkdir linked
  ln a linked/a
  ln a a2
  setfattr -n user.label -v value a
  touch -d 2001-02-03T04:05:06.789Z a
  chown 1234:4321 b
  chmod 4751 b
  setfattr -n security.capability -v 0sAQAAAgAgAAAAAAAAAAAAAAAAAAA= b
  setfacl -m u:1234:r c
  mv d $'odd *[x] \\ \n'
  setfacl -d -m g:4321:rx .
)
