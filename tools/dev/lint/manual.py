"""Checks that the links, anchors, source paths and code names in the manual exist.

It also checks the pages of the manual that other files name, as in an error message, an alert or a man page.
"""

import collections
import functools
import os
import re
import string
from collections.abc import Iterable, Iterator

from tree import ROOT

CODE_SPAN = re.compile(r"`([^`]+)`")
LINK = re.compile(r'\]\(([^)\s]+)\)|<img src="([^"]+)"')
HEADING = re.compile(r"#{1,6} +(.+)")
# The lookbehind passes over variables and longer paths, such as those in the build directory.
ROOTED_PATH = re.compile(r"(?<![\w./$-])(?:deploy|docs|include|man|packaging|python|src|systemd|test|tools)/[\w./*@-]*")
SOURCE_FILE = re.compile(r"\w[\w./-]*\.(?:cc|h|capnp|go|py|sh)")
CODE_NAME = re.compile(r"(\w+(?:::\w+)+|[A-Za-z][a-z0-9]*(?:[A-Z][a-z0-9]+)+)(?:\(.*\))?")
NAMED_PAGE = re.compile(
    r"\b(?:docs/|(?=(?:contributors|design|formats|operators|users)/))([\w/-]+\.md(?:#[\w-]+)?)",
)
# Other pages also name the reader's own files.
PAGES_ABOUT_CODE = ("docs/contributors/", "docs/design/", "docs/formats/")
CODE_SUFFIXES = (".cc", ".h", ".capnp", ".go", ".py", ".yaml")
WORD_BYTES = (string.ascii_letters + string.digits + "_").encode()


@functools.cache
def lines(page: str) -> list[tuple[int, str, bool]]:
    """Returns each line's number and text, and whether it is in a fenced block."""
    found = []
    fenced = False
    for number, line in enumerate((ROOT / page).read_text(errors="replace").split("\n"), 1):
        if line.lstrip().startswith("```"):
            fenced = not fenced
        else:
            found.append((number, line, fenced))
    return found


@functools.cache
def anchors(page: str) -> set[str]:
    """Returns the anchors that GitHub gives the headings."""
    counts: collections.Counter[str] = collections.Counter()
    for _, line, fenced in lines(page):
        if not fenced and (heading := HEADING.match(line)):
            counts[re.sub(r"[^\w -]", "", LINK.sub("", heading[1]).strip().lower()).replace(" ", "-")] += 1
    return {f"{name}-{index}" if index else name for name, count in counts.items() for index in range(count)}


class Manual:
    def __init__(self, files: list[str]) -> None:
        self.files = files
        self.file_names = {os.path.basename(file) for file in files}
        self.paths = {"."}
        for file in files:
            path = file
            while path and path not in self.paths:
                self.paths.add(path)
                path = os.path.dirname(path)

    @functools.cached_property
    def words(self) -> set[bytes]:
        """All words of the sources. A regular expression takes several times as long to find them."""
        table = bytes(byte if byte in WORD_BYTES else ord(" ") for byte in range(256))
        found: set[bytes] = set()
        for file in self.files:
            if file.endswith(CODE_SUFFIXES):
                found.update((ROOT / file).read_bytes().translate(table).split())
        return found

    def check(self, selected: Iterable[str]) -> Iterator[str]:
        for path in selected:
            for number, problem in self._check_page(path) if path.endswith(".md") else self._check_other(path):
                if problem:
                    yield f"{path}:{number}: {problem}"

    def _check_page(self, page: str) -> Iterator[tuple[int, str | None]]:
        spans = [
            (number, span) for number, line, fenced in lines(page) if not fenced for span in CODE_SPAN.findall(line)
        ]
        for number, line, fenced in lines(page):
            for code in [line] if fenced else CODE_SPAN.findall(line):
                for path in ROOTED_PATH.findall(code):
                    yield number, self._path_problem(path)
            if not fenced:
                for link, image in LINK.findall(CODE_SPAN.sub("", line)):
                    yield number, self._link_problem(page, link or image)
        if page.startswith(PAGES_ABOUT_CODE):
            folders = {span for _, span in spans if span.endswith("/")}
            for number, span in spans:
                yield number, self._source_problem(span, folders)
                if page.startswith("docs/design/"):  # Other pages also name stored keys and foreign settings.
                    yield number, self._name_problem(span)

    def _check_other(self, path: str) -> Iterator[tuple[int, str | None]]:
        data = (ROOT / path).read_bytes()
        if b".md" not in data or b"\0" in data:
            return
        for number, line in enumerate(data.decode(errors="replace").split("\n"), 1):
            if ".md" in line:
                without_roff = re.sub(r"\\f[BIPR]", " ", line).replace("\\-", "-")
                for page in NAMED_PAGE.findall(without_roff):
                    yield number, self._link_problem("", f"docs/{page}")

    def _link_problem(self, page: str, link: str) -> str | None:
        if re.match(r"\w+:", link):
            return None
        path, _, anchor = link.partition("#")
        target = os.path.normpath(os.path.join(os.path.dirname(page), path)) if path else page
        if target not in self.paths:
            return f"{target} does not exist"
        if anchor and target.endswith(".md") and anchor not in anchors(target):
            return f"{target} has no heading #{anchor}"
        return None

    def _path_problem(self, path: str) -> str | None:
        exists = any(ROOT.glob(re.sub(r"\*+", "*", path))) if "*" in path else path.rstrip("./") in self.paths
        has_placeholder = re.search(r"\b(MODULE|NAME|TOPIC)", path)
        return None if exists or has_placeholder else f"{path} does not exist"

    def _source_problem(self, span: str, folders: set[str]) -> str | None:
        if not SOURCE_FILE.fullmatch(span) or ROOTED_PATH.match(span):
            return None
        if "/" not in span:
            return None if span in self.file_names else f"no file is named {span}"
        if any(folder + span in self.paths for folder in folders):
            return None
        return f"{span} is in no folder that this page names"

    def _name_problem(self, span: str) -> str | None:
        name = CODE_NAME.fullmatch(span)
        missing = [word for word in name[1].split("::") if word.encode() not in self.words] if name else []
        return f"no source file has the name {missing[0]}" if missing else None
