"""Compiler flags and header dependencies of single C++ files.

The build compiles unity files, so compile_commands.json lacks most sources and all headers.
Every file therefore gets the macros, warnings and library include paths of all targets together.
"""

import json
import os
import shlex
import subprocess
import tempfile
from pathlib import Path

from tree import HEADER_SUFFIXES, ROOT, LintError, include_folders

SCANNER = "clang-scan-deps-19"
COMPILER = "clang-19"


def generated_headers() -> dict[str, Path]:
    """Maps each Cap'n Proto header, relative to a build directory, to its schema."""
    return {f"src/{schema.name}.h": schema for schema in sorted(ROOT.glob("include/trainfs/protocol/**/*.capnp"))}


def prepare_default_build() -> Path:
    """Configures build/ and generates its headers, unless they are up to date."""
    build = ROOT / "build"
    headers = generated_headers()
    if not (build / "build.ninja").exists():
        command = [str(ROOT / "tools/build")]
    elif any(not (build / h).exists() or (build / h).stat().st_mtime < s.stat().st_mtime for h, s in headers.items()):
        command = ["ninja", "-C", str(build), *headers]  # tools/build would forget the directory's options.
    else:
        return build
    if subprocess.run(command, env={**os.environ, "TARGETS": " ".join(headers)}, check=False).returncode != 0:
        raise LintError(f"cannot generate the Cap'n Proto headers in {build}")
    return build


class Compilation:
    def __init__(self, build: Path) -> None:
        self.build = build.resolve()
        for name in ("compile_commands.json", *generated_headers()):
            if not (self.build / name).exists():
                raise LintError(f"{build / name} does not exist; run tools/build {build} first")
        flags: dict[str, None] = {}
        for entry in json.loads((self.build / "compile_commands.json").read_text()):
            for word in shlex.split(entry["command"]):
                if word.startswith(("-D", "-std=", "-W")) and word != "-Werror":
                    flags[word] = None
                # Meson gives the project's own folders as relative paths.
                elif word.startswith(("-I/", "-isystem/")):
                    flags["-isystem" + word[word.index("/") :]] = None
        self.shared_flags = sorted(flags, key=lambda flag: (flag.startswith("-Wno-"), flag))

    def portable_flags(self, path: str) -> list[str]:
        """Returns the flags that are the same in every checkout. They are valid with ROOT as working directory."""
        folders = [f"-I{folder}" for folder in include_folders(path)]
        if path.endswith(".c"):
            return ["-xc", *folders, *(flag for flag in self.shared_flags if not flag.startswith("-std="))]
        return ["-xc++-header" if path.endswith(HEADER_SUFFIXES) else "-xc++", *folders, *self.shared_flags]

    def flags(self, path: str) -> list[str]:
        return [*self.portable_flags(path), f"-isystem{self.build}/src"]

    def portable_name(self, file: Path) -> str:
        if file.is_relative_to(self.build):
            return f"<build>/{file.relative_to(self.build)}"
        return str(file.relative_to(ROOT) if file.is_relative_to(ROOT) else file)

    def dependencies(self, paths: list[str], compiler: str, jobs: int) -> dict[str, dict[str, Path]]:
        """Returns every file that each path reads, by portable name. Omits paths that cannot be preprocessed."""
        commands = [
            {"directory": str(ROOT), "file": path, "arguments": [compiler, *self.flags(path), "-c", path]}
            for path in paths
        ]
        with tempfile.NamedTemporaryFile("w", suffix=".json") as database:
            json.dump(commands, database)
            database.flush()
            command = [SCANNER, f"-compilation-database={database.name}", "-format=experimental-full", "-j", str(jobs)]
            scan = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
        try:
            units = [unit for entry in json.loads(scan.stdout)["translation-units"] for unit in entry["commands"]]
        except (ValueError, KeyError) as error:
            raise LintError(f"{SCANNER} failed:\n{scan.stderr}") from error
        files = {name: (ROOT / name).resolve() for name in {name for unit in units for name in unit["file-deps"]}}
        names = {name: self.portable_name(file) for name, file in files.items()}
        return {unit["input-file"]: {names[name]: files[name] for name in unit["file-deps"]} for unit in units}
