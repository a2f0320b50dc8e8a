#include "mds/state/model/trash_keys.h"

#include "mds/state/model/key_bytes.h"

namespace trainfs::mds {
namespace {

uint32_t wordOfKeyAt(std::string_view key, size_t offset) {
  return static_cast<uint32_t>(readBigEndian(key.substr(offset, 4)));
}

}  // namespace

std::string removedNamesPrefix(InodeId directory) {
  return tagged(kRemovedNamesPrefix, directory.value);
}

std::string removedNamesPrefix(InodeId directory, std::string_view name) {
  return removedNamesPrefix(directory).append(name) + '\0';
}

std::string removedNameKey(const RemovedNameId& id) {
  auto key = removedNamesPrefix(id.directory, id.name);
  appendToKey(key, ~id.timeNs);
  return key;
}

std::optional<RemovedNameId> parseRemovedNameKey(std::string_view key) {
  constexpr size_t kHead = 2 + 8, kTail = 1 + 8;
  if (key.size() < kHead + kTail || key.size() > kHead + kNameBytesMax + kTail ||
      key.find('\0', kHead) != key.size() - kTail)
    return std::nullopt;
  return RemovedNameId{{readBigEndian(key.substr(2, 8))},
                       std::string(key.substr(kHead, key.size() - kHead - kTail)),
                       ~readBigEndian(key.substr(key.size() - 8))};
}

std::string removalAgesPrefix(uint32_t uid) {
  return tagged(kRemovalAgesPrefix, uid);
}

std::string removalAgeKey(uint32_t uid, const RemovedNameId& id) {
  return tagged(kRemovalAgesPrefix, uid, id.timeNs, id.directory.value) + id.name;
}

std::optional<std::pair<uint32_t, RemovedNameId>> parseRemovalAgeKey(std::string_view key) {
  constexpr size_t kHead = 2 + 4 + 8 + 8;
  if (key.size() < kHead || key.size() > kHead + kNameBytesMax) return std::nullopt;
  return std::pair(wordOfKeyAt(key, 2), RemovedNameId{{readBigEndian(key.substr(14, 8))},
                                                      std::string(key.substr(kHead)),
                                                      readBigEndian(key.substr(6, 8))});
}

std::string keptInodeKey(InodeId inode) {
  return tagged(kKeptInodesPrefix, inode.value);
}

std::string removalNotesKey(InodeId directory) {
  return tagged(kRemovalNotesPrefix, directory.value);
}

std::string keptHoldersPrefix(InodeId source, uint32_t generation) {
  return tagged(kKeptHoldersPrefix, source.value, generation);
}

std::string keptHolderKey(InodeId source, uint32_t generation, InodeId holder) {
  return tagged(kKeptHoldersPrefix, source.value, generation, holder.value);
}

std::optional<InodeId> inodeOfTrashKey(std::string_view key) {
  const size_t expected = key.starts_with(kKeptHoldersPrefix) ? 2 + 8 + 4 + 8 : 2 + 8;
  if (key.size() != expected) return std::nullopt;
  return InodeId{readBigEndian(key.substr(expected - 8))};
}

std::string trashUserKey(uint32_t uid) {
  return tagged(kTrashUsersPrefix, uid);
}

std::optional<uint32_t> parseTrashUserKey(std::string_view key) {
  if (key.size() != 2 + 4) return std::nullopt;
  return wordOfKeyAt(key, 2);
}

std::string trashChainPrefix(ChainId chain) {
  return tagged(kTrashChainsPrefix, chain.value);
}

std::string trashChainKey(ChainId chain, uint32_t uid) {
  return tagged(kTrashChainsPrefix, chain.value, uid);
}

std::optional<std::pair<ChainId, uint32_t>> parseTrashChainKey(std::string_view key) {
  if (key.size() != 2 + 4 + 4) return std::nullopt;
  return std::pair(ChainId{wordOfKeyAt(key, 2)}, wordOfKeyAt(key, 6));
}

}  // namespace trainfs::mds
