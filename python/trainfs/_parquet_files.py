"""Chooses the files of a Parquet dataset: the configs and splits of the Hugging Face hub, and Hive partitions."""

from __future__ import annotations

import collections
import os
import re
import urllib.parse
import warnings
from typing import Any, TypeVar

from ._sources import Paths, distinct, expand_all, fixed_directory, list_files, look_up, open_paths
from ._storage import Storage
from .volume import Volume

_Part = TypeVar("_Part")

_SUFFIXES = (".parquet", ".parq", ".pq")
_CARD_BYTES_MAX = 16 << 20
_CHOICES_SHOWN = 20
_SPLIT_OF_WORD = {
    **dict.fromkeys(["train", "training"], "train"),
    **dict.fromkeys(["dev", "val", "valid", "validation"], "validation"),
    **dict.fromkeys(["eval", "evaluation", "test", "testing"], "test"),
}
_NUMBERED = re.compile(r"(.+)[-._]\d{5}-of-(\d{5})\b")  # as in train-00003-of-00010.parquet
_INTEGER = re.compile(r"0|-?[1-9][0-9]{0,18}")
_HIVE_NULL = "__HIVE_DEFAULT_PARTITION__"


def choose_files(
    paths: Paths, volume: Volume | None, split: str | None, config: str | None
) -> tuple[Storage, list[str], list[dict[str, Any]]]:
    """Returns the storage, the files, and the partition columns of each file."""
    storage, names = open_paths(paths, volume)
    found = {name: look_up(storage, name) for name in names}
    directories = {name for name, match in found.items() if match and match.is_directory}
    tops = [name if name in directories else fixed_directory(storage, name) for name in names]
    root = os.path.commonpath([os.path.abspath(top) for top in tops])
    if config is not None and len(directories) < len(found):
        raise ValueError(f"config= needs the directory of a dataset, not {min(found.keys() - directories)}")
    files: list[str] = []
    classes: dict[str, tuple[str, str]] = {}  # of the files that are named or matched
    for name, literal in found.items():
        if name in directories:
            files += _choose_in_directory(storage, _snapshot(storage, name), split, config)
            continue
        for file in [name] if literal else _expand(storage, name):
            own_config, own = _classify(os.path.relpath(file, root))
            classes[file] = own_config, own or _plain_split(root)
            files.append(file)
    splits = {own for _, own in classes.values()}
    if split is not None:
        exact = {own_config for own_config, own in classes.values() if own == split}
        unwanted = {
            file
            for file, (own_config, own) in classes.items()
            if own != split and (own_config in exact or _usual_name(own) != _usual_name(split))
        }
        files = [file for file in files if file not in unwanted]
    if not files:
        raise ValueError(f"the chosen files in {root} have no split {split!r}; they have {sorted(splits)}")
    if split is None and len(splits) > 1:
        warnings.warn(f"the chosen files in {root} mix the splits {sorted(splits)}; split= chooses one", stacklevel=3)
    files = distinct(files)
    return storage, files, _partitions(files, root)


def _expand(storage: Storage, pattern: str) -> list[str]:
    files = []
    for path, is_directory in expand_all(storage, [pattern]):
        files += [os.path.join(path, each) for each in _list(storage, path)] if is_directory else [path]
    top = fixed_directory(storage, pattern) or "."
    _refuse_stale_rows(storage, top, [os.path.relpath(file, top) for file in files])
    return files


def _list(storage: Storage, directory: str) -> list[str]:
    names = sorted(list_files(storage, directory, _SUFFIXES))
    if not names:
        raise ValueError(f"{directory} has no .parquet file; give files with other names by a pattern")
    _refuse_stale_rows(storage, directory, names)
    return names


def _refuse_stale_rows(storage: Storage, directory: str, names: list[str]) -> None:
    table = os.path.normpath(directory)
    while "=" in os.path.basename(table):  # a partition
        table = os.path.dirname(table) or "."
    if any(look_up(storage, os.path.join(table, log)) for log in ("_delta_log", ".hoodie")):
        raise ValueError(f"{table} is a Delta or Hudi table, which keeps deleted rows; export it as plain Parquet")
    if unfinished := [name for name in names if "_temporary" in name.split("/")]:
        raise ValueError(f"{directory} has {unfinished[0]} from an unfinished job; finish the job, or remove the file")


def _snapshot(storage: Storage, directory: str) -> str:
    """The hub's cache has a directory for each revision of a dataset."""
    snapshots, main = os.path.join(directory, "snapshots"), os.path.join(directory, "refs/main")
    if not look_up(storage, snapshots) or not look_up(storage, os.path.join(directory, "blobs")):
        return directory
    if look_up(storage, main):
        return os.path.join(snapshots, os.fsdecode(storage.read_files([main])[0]).strip())
    revisions = [entry.name for entry in storage.scandir(snapshots)]
    if len(revisions) != 1:
        raise ValueError(f"{snapshots} has {len(revisions)} revisions; give the directory of one")
    return os.path.join(snapshots, revisions[0])


def _pick(directory: str, argument: str, wanted: str | None, parts: dict[str, _Part]) -> _Part:
    if wanted is None and len(parts) == 1:
        return next(iter(parts.values()))
    if wanted is not None and wanted in parts:
        return parts[wanted]
    problem = f"has {len(parts)} {argument}s" if wanted is None else f"has no {argument} {wanted!r}"
    choices = ", ".join([*map(repr, sorted(parts)[:_CHOICES_SHOWN]), *["..."] * (len(parts) > _CHOICES_SHOWN)])
    raise ValueError(f"{directory} {problem}; pass {argument}= with one of {choices}, or give the files by a pattern")


def _choose_in_directory(storage: Storage, directory: str, split: str | None, config: str | None) -> list[str]:
    names = _list(storage, directory)
    configs, default = _read_card(storage, os.path.join(directory, "README.md"))
    if not configs:
        names = _choose_by_name(directory, names, split, config)
    elif None in (splits := _pick(directory, "config", config or default, configs)):
        below = _matching(directory, names, splits[None])
        names = _choose_by_name(directory, below, split, None)
    else:
        names = _matching(directory, names, _pick(directory, "split", split, splits))
    numbered = collections.Counter(match.groups() for match in map(_NUMBERED.match, names) if match)
    if short := [(stem, count, int(total)) for (stem, total), count in numbered.items() if count < int(total)]:
        stem, count, total = short[0]
        message = f"{directory} has only {count} of the {total} files of {stem}; download the rest, or use a pattern"
        warnings.warn(message, stacklevel=4)
    series = collections.Counter(stem for stem, _ in numbered)
    if mixed := [stem for (stem, total), count in numbered.items() if series[stem] > 1 or count > int(total) + 1]:
        message = f"{directory} has several series of the files of {mixed[0]}; remove those of older downloads"
        warnings.warn(message, stacklevel=4)
    return [os.path.join(directory, name) for name in names]


def _usual_name(split: str) -> str:
    return _SPLIT_OF_WORD.get(split, split)


def _split_in(name: str) -> str | None:
    return next((_SPLIT_OF_WORD[word] for word in re.findall("[a-z]+", name.lower()) if word in _SPLIT_OF_WORD), None)


def _plain_split(directory: str) -> str:
    """The split of files whose own names tell none."""
    return _SPLIT_OF_WORD.get(os.path.basename(os.path.abspath(directory)), "train")


def _classify(name: str) -> tuple[str, str | None]:
    """Returns the config and the split that a relative path names. The config is the directory of the split."""
    *folders, base = name.split("/")
    numbered, split = _NUMBERED.match(base), _split_in(base)
    levels = [level for level, folder in enumerate(folders) if _split_in(folder)]
    exact = [level for level in levels if folders[level].removeprefix("split=") in _SPLIT_OF_WORD]
    if exact and (numbered[1] if numbered else base.partition(".")[0]) not in _SPLIT_OF_WORD:
        levels, split = exact, None  # train/unit_test.parquet is training data
    if levels and not split:
        folders, split = folders[: levels[-1]], _split_in(folders[levels[-1]])
    elif numbered and numbered[1].isidentifier() and (split or folders == ["data"]):
        split = numbered[1]  # such as test_sft, or dev beside validation
    config = "/".join(each for each in folders if "=" not in each and _usual_name(each) != _usual_name(split or ""))
    return config if split and config not in ("", "data") else "default", split


def _choose_by_name(directory: str, names: list[str], split: str | None, config: str | None) -> list[str]:
    classes = [_classify(name) for name in names]
    plain = "unnamed" if any(own for _, own in classes) else _plain_split(directory)
    configs: dict[str, dict[str, list[str]]] = {}
    for name, (own_config, own_split) in zip(names, classes):
        configs.setdefault(own_config, {}).setdefault(own_split or plain, []).append(name)
    splits = _pick(directory, "config", config, configs)
    similar = [own for own in splits if _usual_name(own) == _usual_name(split or "")]
    return _pick(directory, "split", similar[0] if len(similar) == 1 else split, splits)


def _matching(directory: str, names: list[str], patterns: list[str]) -> list[str]:
    """The patterns of a card can only choose among the files of its directory."""
    wildcards = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]"}

    def translate(token: str) -> str:
        is_set = len(token) > 2 and token[0] == "["
        return token.replace("[!", "[^") if is_set else wildcards.get(token) or re.escape(token)

    chosen: set[str] = set()
    for pattern in patterns:
        tokens = re.findall(r"\*\*/?|\[!?[\w-]+\]|.", os.path.normpath(pattern))
        if not (matched := list(filter(re.compile("".join(map(translate, tokens))).fullmatch, names))):
            advice = "download them, choose another config or split, or give the files by a pattern"
            raise ValueError(f"{directory} has no Parquet files for {pattern!r}, which its README.md names; {advice}")
        chosen.update(matched)
    return sorted(chosen)


def _read_card(storage: Storage, path: str) -> tuple[dict[str, dict[Any, list[str]]], str | None]:
    """Returns the patterns of each split of each config, and the default config."""
    if not look_up(storage, path):
        return {}, None
    file = storage.open(path)
    [data] = storage.read_ranges([(file, 0, min(storage.status(file).st_size, _CARD_BYTES_MAX))])
    header = re.match(r"\s*---\s*\n(.*?)\n---", data.decode("utf-8-sig", "replace"), re.DOTALL)
    if not header or not re.search("^configs:", header[1], re.MULTILINE):
        return {}, None
    try:
        import yaml
    except ImportError as error:
        raise ImportError(f"the configs in {path} need PyYAML: pip install 'trainfs[parquet]'") from error
    try:
        # This loader returns only strings, so the config of Norwegian, `no`, does not become False.
        listed = yaml.load(header[1], getattr(yaml, "CBaseLoader", yaml.BaseLoader))["configs"]
        entries = {each["config_name"]: each for each in listed if not isinstance(each, str)}  # old cards list names
        defaults = [name for name, each in entries.items() if each.get("default", "").lower() == "true"]
        default = defaults[0] if defaults else "default" if "default" in entries else None
        return {name: _splits_of(each) for name, each in entries.items()}, default
    except (yaml.YAMLError, AttributeError, KeyError, TypeError) as error:
        raise ValueError(f"{path}: cannot read its configs: {error!r}; give the files by a pattern") from None


def _splits_of(config: dict[str, Any]) -> dict[Any, list[str]]:
    """The split is None if the card leaves it to the names of the files."""
    files = config.get("data_files") or {None: "**"}
    if isinstance(files, list) and isinstance(files[0], dict):
        listed, files = files, collections.defaultdict(list)
        for each in listed:
            files[each["split"]] += [each["path"]] if isinstance(each["path"], str) else each["path"]
    elif not isinstance(files, dict):
        files = {"train": files}
    base = config.get("data_dir", "")
    return {
        split: [os.path.join(base, each) for each in ([patterns] if isinstance(patterns, str) else patterns)]
        for split, patterns in files.items()
    }


def _partitions(files: list[str], root: str) -> list[dict[str, Any]]:
    """A column has integers if all its values are plain integers, and strings otherwise."""
    unquote = urllib.parse.unquote
    rows: dict[str, dict[str, Any]] = {}
    for directory in set(map(os.path.dirname, files)):
        pairs = [each.split("=", 1) for each in os.path.relpath(directory or ".", root).split("/") if "=" in each[1:]]
        rows[directory] = {unquote(key): None if text == _HIVE_NULL else unquote(text) for key, text in pairs}
    cells = [(row, key, text) for row in rows.values() for key, text in row.items() if text is not None]
    strings = {key for _, key, text in cells if not _INTEGER.fullmatch(text)}
    for row, key, text in cells:
        if key not in strings:
            row[key] = int(text)
    return [rows[os.path.dirname(file)] for file in files]
