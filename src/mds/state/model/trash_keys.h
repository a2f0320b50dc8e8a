// The keys of the trash, from kLevelTrash on. docs/formats/mdt.md has their values. Pure.
//   'tn' directory name 0 ~time           a removed name; the latest comes first
//   'ta' uid:32 time directory name       the same, by who removed it and by age
//   'ti' inode                            an inode that removed names refer to
//   'th' inode generation:32 holder       a kept file that shares these objects
//   'tg' directory                        the last removals in a directory that exists
//   'tu' uid:32                           the records that a user's removals take
//   'tc' chain:32 uid:32                  the bytes that they take on a chain
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "mds/state/model/trash_records.h"
#include "trainfs/types.h"

namespace trainfs::mds {

inline constexpr std::string_view kTrashPrefix = "t";
inline constexpr std::string_view kRemovedNamesPrefix = "tn", kRemovalAgesPrefix = "ta",
                                  kKeptInodesPrefix = "ti", kKeptHoldersPrefix = "th",
                                  kRemovalNotesPrefix = "tg", kTrashUsersPrefix = "tu",
                                  kTrashChainsPrefix = "tc";

// The parsers return nothing for a corrupt key.
std::string removedNamesPrefix(InodeId directory);
std::string removedNamesPrefix(InodeId directory, std::string_view name);
std::string removedNameKey(const RemovedNameId& id);
std::optional<RemovedNameId> parseRemovedNameKey(std::string_view key);

std::string removalAgesPrefix(uint32_t uid);
std::string removalAgeKey(uint32_t uid, const RemovedNameId& id);
std::optional<std::pair<uint32_t, RemovedNameId>> parseRemovalAgeKey(std::string_view key);

std::string keptInodeKey(InodeId inode);
std::string removalNotesKey(InodeId directory);
std::string keptHoldersPrefix(InodeId source, uint32_t generation);
std::string keptHolderKey(InodeId source, uint32_t generation, InodeId holder);
// The inode that one of these three kinds of keys ends with.
std::optional<InodeId> inodeOfTrashKey(std::string_view key);

std::string trashUserKey(uint32_t uid);
std::optional<uint32_t> parseTrashUserKey(std::string_view key);
std::string trashChainPrefix(ChainId chain);
std::string trashChainKey(ChainId chain, uint32_t uid);
std::optional<std::pair<ChainId, uint32_t>> parseTrashChainKey(std::string_view key);

}  // namespace trainfs::mds
