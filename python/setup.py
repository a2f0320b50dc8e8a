"""Puts libtrainfs into the package: $TRAINFS_LIBRARY, or else the one that tools/build has made.

Without either, the package loads the library that is installed on the system.
"""

import os
import shutil
from pathlib import Path

from setuptools import Distribution, setup
from setuptools.command.build_py import build_py

SONAME = "libtrainfs.so.1"
BUILT = Path(__file__).resolve().parent.parent / "build/src/library" / SONAME
LIBRARY = os.environ.get("TRAINFS_LIBRARY") or (str(BUILT) if BUILT.exists() else None)


class BuildWithLibrary(build_py):  # type: ignore[misc]
    def run(self) -> None:
        super().run()
        bundled = Path(self.build_lib, "trainfs", SONAME)
        bundled.unlink(missing_ok=True)
        if LIBRARY:
            shutil.copy(LIBRARY, bundled)


class PlatformDistribution(Distribution):  # type: ignore[misc]
    def has_ext_modules(self) -> bool:
        return LIBRARY is not None


setup(cmdclass={"build_py": BuildWithLibrary}, distclass=PlatformDistribution)
