# Incremental backups see a removal and a restore from the trash. Their work files are not kept.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without all # The deployed shape would slow the short form down.
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
start_with_trash 1
fast_repository nas
printf 'source = "%s"\ndeltas = true\n[destination.nas]\npath = "%s"\n' "$mnt" "$WORK/nas" >"$policy"
mkdir -p "$mnt"/data/{stays,tree/sub}
touch "$mnt"/data/stays/{1..200}
head -c 200K /dev/urandom >"$mnt/data/tree/sub/file"
echo text >"$mnt/data/tree/text"

# backs_up FORM: a run has that form, and its backup equals the files.
backs_up() {
  local form
  form=$(backup_fields form run --class normal)
  expect "$1" echo "$form"
  [ "$1" != base ] || return 0
  rm -rf restored
  backup restore --class normal --to "$WORK/restored"
  diff -r "$mnt/data" restored/data
}
backs_up base
expect "" entries "$mnt"
rm -r "$mnt/data/tree"
backs_up delta
expect "0 2 2" outcome restore "$mnt/data/tree"
backs_up delta
expect text cat restored/data/tree/text
expect "" entries "$mnt"
