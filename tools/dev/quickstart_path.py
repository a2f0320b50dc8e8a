"""Puts the tfs of a build directory on the PATH of every shell, so that the manual's commands work as written."""

import os
import shlex
from pathlib import Path

# packaging/tarball/setup replaces a file that has the second line.
HEADER = "#!/bin/sh\n# Created by tools/quickstart of trainfs. You can remove this file.\n"


def provide_tfs(built: str, root: Path = Path("/")) -> str:
    """Returns a line for the user. It replaces only its own script, and hides no package, not even a later one."""
    script, packaged = root / "usr/local/bin/tfs", root / "usr/bin/tfs"
    advice = f"For the tfs of this build, run: export PATH={shlex.quote(os.path.dirname(built))}:$PATH"
    try:
        if packaged.exists() or (os.path.lexists(script) and not _is_own(script)):
            return f"Another tfs is installed, and stays. {advice}"
        other = shlex.quote(str(packaged))
        script.parent.mkdir(parents=True, exist_ok=True)
        script.write_text(f'{HEADER}[ ! -x {other} ] || exec {other} "$@"\nexec {shlex.quote(built)} "$@"\n')
        script.chmod(0o755)
    except OSError as error:
        return f"Cannot create {script}: {error.strerror}. {advice}"
    return f"{script} now runs the tfs of this build."


def _is_own(script: Path) -> bool:
    return not script.is_symlink() and script.read_bytes().startswith(HEADER.encode())
