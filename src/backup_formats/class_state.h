// What one run of a class leaves for the next run to the same destination
// (docs/formats/backup.md). Losing it costs a full backup. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace trainfs::backup {

// A place in the changelog of one MDT.
struct ChangeCursor {
  std::string history;  // empty: the MDT's records cannot stand in for a walk
  uint32_t user = 0;
  uint64_t index = 0;  // the backup has the changes up to this one
  friend bool operator==(const ChangeCursor&, const ChangeCursor&) = default;
};

// The values of these two are stored.
enum class MemberKind : uint8_t { kNone, kDirectory, kOther };
enum class LinkRole : uint8_t { kOnTheWay, kTarget };

struct ClassState {
  uint64_t run = 0;      // random; equal at destinations that have got the same files
  uint64_t baseRun = 0;  // that of the last full backup, which names its index files
  std::string backupId, baseId;
  uint64_t deltas = 0;        // since that full backup
  uint64_t policyDigest = 0;  // 0: the next backup must be full
  uint64_t quotasDigest = 0;
  uint64_t treeFiles = 0;
  std::vector<ChangeCursor> cursors;  // by MDT
  // How the inodes of the chain differ from those of the full backup.
  std::map<uint64_t, MemberKind> members;
  // Files that have moved to another class, and when (seconds since 1970).
  std::map<uint64_t, int64_t> guests;
  std::map<std::string, LinkRole> linked;  // paths that the class's symlinks lead to
  std::set<uint64_t> retries;              // inodes that are missing, or have a substitute name
  std::set<std::string> substitutes;       // their paths, which the next delta removes
  friend bool operator==(const ClassState&, const ClassState&) = default;
};

std::string encodeClassState(const ClassState& state);
// Nothing: it is corrupt or has a newer version.
std::optional<ClassState> decodeClassState(std::string_view bytes);

}  // namespace trainfs::backup
