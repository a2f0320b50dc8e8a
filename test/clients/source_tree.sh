# A source tree in the shape of a kernel's is built with make -j. Then there is nothing to do, from another mount
# neither, and a header that changes on that one is noticed here. TRAINFS_SOURCE_FILES is how many sources.
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # More servers would slow the fast run down.
for program in make gcc; do command -v $program >/dev/null || skip "there is no $program"; done
start_cluster 4 "$WORK/a" "$WORK/b"
here=$WORK/a/tree there=$WORK/b/tree

build() { make -j4 -C "$1" image >"$WORK/log" 2>&1 || fail "make in $1: $(tail -n 5 "$WORK/log")"; }
users() { grep -rlF --include="$1" "$2" "$there/drivers" | wc -l; }  # FILES TEXT: how many have it
built() { find "$1" -type f -printf '%P %i %s %T@\n' | sort; }

/usr/bin/python3 "$ROOT/test/clients/source_tree.py" "$here" "${TRAINFS_SOURCE_FILES:-$(by_form 50 300)}"
build "$here"
sum=$(cat "$there/expected")
expect "$sum" "$there/image"
built "$here" >"$WORK/first"
for tree in "$here" "$there"; do
  build "$tree"
  built "$tree" | diff "$WORK/first" - >&2 || fail "make in $tree did something"
done

header=part0/h4.h
sed -i 's/#define VALUE4 4/#define VALUE4 1004/' "$there/include/$header"
build "$here"
expect $((sum + 1000 * $(users '*.c' "<$header>"))) "$there/image"
built "$here" | comm -13 "$WORK/first" - | grep -o '^drivers.*\.o ' >"$WORK/again"
expect "$(users '.*.d' "/$header")" grep -c . "$WORK/again"
