#include "mds/state/namespace/directory.h"

namespace trainfs::mds {

Status checkName(std::string_view name) {
  if (name.size() > kNameBytesMax) return Errno(ENAMETOOLONG);
  if (name.empty() || name == "." || name == "..") return Errno(EINVAL);
  if (name.find('/') != name.npos || name.find('\0') != name.npos) return Errno(EINVAL);
  return Done{};
}

std::optional<Entry> findEntry(const View& view, const InodeRecord& directory,
                               std::string_view name) {
  auto prefix = entryHashPrefix(directory.attributes.inode, nameHash(directory.hashSeed, name));
  std::optional<Entry> found;
  view.scan(prefix, prefix, [&](std::string_view key, std::string_view value) {
    if (parseEntryKey(key).name == name) found = {std::string(key), decodeEntry(value)};
    return !found;
  });
  return found;
}

uint16_t mdtOf(const View& view, const NamePlace& at) {
  auto directory = findInode(view, at.parent);
  if (!directory) return at.parent.birthMdt();
  return striping::mdtOf(directory->stripes, at.parent, at.place.hash);
}

std::optional<Entry> entryAt(const View& view, const NamePlace& at) {
  auto prefix = entryPlaceKey(at.parent, at.place);
  return view.first(prefix, prefix, [](auto key, auto value) {
    return Entry{std::string(key), decodeEntry(value)};
  });
}

bool isNamedAt(const View& view, const NamePlace& at, InodeId inode) {
  auto entry = entryAt(view, at);
  return entry && entry->record.inode == inode;
}

bool isEmpty(const View& view, InodeId directory) {
  return !view.hasAny(directoryPrefix(directory));
}

Result<std::string> freeEntryKey(const View& view, const InodeRecord& directory,
                                 std::string_view name) {
  InodeId inode = directory.attributes.inode;
  uint64_t hash = nameHash(directory.hashSeed, name);
  auto prefix = entryHashPrefix(inode, hash);
  uint32_t ordinal = 0;
  view.scan(prefix, prefix, [&](std::string_view key, std::string_view) {
    if (parseEntryKey(key).place.ordinal != ordinal) return false;
    ordinal++;
    return true;
  });
  if (ordinal >= kOrdinalsMax) return Errno(ENOSPC);
  return entryKey(inode, {hash, static_cast<uint16_t>(ordinal)}, name);
}

Result<std::string> newEntryKey(const View& view, const InodeRecord& directory,
                                std::string_view name) {
  const InodeId inode = directory.attributes.inode;
  const uint64_t hash = nameHash(directory.hashSeed, name);
  if (!view.hasAny(entryHashPrefix(inode, hash))) return entryKey(inode, {hash, 0}, name);
  if (findEntry(view, directory, name)) return Errno(EEXIST);
  return freeEntryKey(view, directory, name);
}

EntryRecord entryFor(const InodeRecord& inode) {
  // DT_* are the type bits of st_mode, shifted (IFTODT in <dirent.h>).
  return {.inode = inode.attributes.inode,
          .mdt = inode.attributes.inode.birthMdt(),
          .type = static_cast<uint8_t>((inode.attributes.mode & 0170000) >> 12)};
}

}  // namespace trainfs::mds
