// The part of StoreCheck for the records of the trash. Its memory grows with the users and chains,
// and not with the entries. No index leads from a kept inode to its names. So the check sums the
// stored references and subtracts the names, with a pseudo-random weight for each inode. If the sum
// of a group of inodes is not zero, a second pass counts their names.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "mds/state/model/command.h"
#include "mds/state/model/trash_records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

class TrashCheck {
 public:
  using Report = std::function<void(std::string problem, MendOp mend)>;
  // The view outlives it.
  TrashCheck(const View& view, Report report);

  // Takes every record of the trash once.
  void visit(std::string_view key, std::string_view value);
  // Call this after the last visit(), until it returns false. It reads at most so many records.
  bool finish(uint64_t records);

 private:
  static constexpr size_t kGroups = 1024;
  struct Group {
    uint64_t balance = 0;
    bool hasUnreferenced = false;

    bool isSuspect() const { return balance != 0 || hasUnreferenced; }
  };
  struct Shortfall {  // what is used beyond the stored amounts
    int64_t entries = 0, bytes = 0;
  };
  struct References {
    uint32_t stored = 0, counted = 0;
  };

  void countName(const RemovedNameId& id, const RemovedName& name);
  void countKept(InodeId inode, const KeptInode& kept);
  void addUsage(const std::string& key, uint64_t entries, uint64_t bytes, int sign);
  Group& groupOf(InodeId inode);
  void recount(std::string_view key, std::string_view value);
  void reportCounts();

  const View& view_;
  const Report report_;
  const uint16_t mdt_;
  std::map<std::string, Shortfall> shortfalls_;  // by the key of the usage
  std::array<Group, kGroups> groups_{};
  std::string from_;                         // the next key of the second pass
  std::map<InodeId, References> recounted_;  // the kept inodes of the suspect groups
};

}  // namespace trainfs::mds
