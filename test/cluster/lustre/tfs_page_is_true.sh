# docs/users/lustre.md has every command of lfs, each tfs command that it names exists, and the others are refused in one line.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
python3 - "$ROOT/docs/users/lustre.md" "$tfs" <<'PYTHON'
import re, subprocess, sys
page, tfs = open(sys.argv[1]).read(), sys.argv[2]
LFS = """setstripe getstripe setdirstripe getdirstripe mkdir rm_entry rmentry unlink_foreign pool_list find check osts mdts df
getname setquota quota project flushctx changelog changelog_clear fid2path path2fid rmfid data_version hsm_state hsm_set hsm_clear
hsm_action hsm_archive hsm_restore hsm_release hsm_remove hsm_cancel hsm swap_layouts migrate mv ladvise mirror getsom somsync
heat_get heat_set pcc""".split()

def run(*words):
    return subprocess.run([tfs, *words], capture_output=True, text=True, stdin=subprocess.DEVNULL)

named = set(re.findall(r"(?<![\w-])tfs ([a-z][\w]*)((?: [^`|\n]*)?)", "\n".join(re.findall(r"`([^`\n]+)`", page))))
assert len(named) > 40, named
helps = {command: run("help", command) for command in {command for command, _ in named}}
for command, rest in named:
    assert helps[command].returncode == 0, f"there is no 'tfs {command}'"
    verb = re.findall(r"^ ([a-z]+)(?: |$)", rest)
    for word in verb + re.findall(r" (--?[a-zA-Z0][\w-]*)", rest):
        assert re.search(rf"(?<![\w-]){word}(?![a-z])", helps[command].stdout), f"'tfs {command}' has no '{word}'"

table = page.split("## lfs commands")[1].split("\n## ")[0]
rows = [row.split(" | ") for row in table.splitlines() if row.startswith("| `")][1:]
listed = set()
for row in rows:
    for line in re.findall(r"`([^`]+)`", row[0]):
        words = line.split()
        listed.add(words[0])
        result = run(*words, "--help")
        if row[1] == "None":
            assert result.returncode == 4 and re.fullmatch(r"tfs .*not supported: .+\n", result.stderr), result
        else:
            assert result.returncode == 0, result
assert listed == set(LFS), listed ^ set(LFS)
PYTHON
