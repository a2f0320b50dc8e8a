// Which files of one directory will be read next, by those that were: in the order in which it is
// listed (tar, cp -r), or in that of their names (ls, glob), where 9 may come before 10. Several
// readers may each have a place of their own. Pure.
#pragma once

#include <array>
#include <string>
#include <unordered_map>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::client {

class FileOrder {
 public:
  struct File {
    InodeId inode;
    std::string name;
  };
  explicit FileOrder(std::vector<File> listed);

  // Returns what is worth reading now, and was not before.
  std::vector<File> note(InodeId read);

 private:
  static constexpr size_t kOrders = 3;
  struct Entry {
    File file;
    std::array<uint32_t, kOrders> places = {};
    uint64_t readAt = 0, expectedAt = 0;  // by reads_; 0: never
  };
  bool isRecent(uint64_t at) const;
  size_t readInRowBefore(const Entry& entry, size_t order) const;

  std::vector<Entry> entries_;
  std::array<std::vector<uint32_t>, kOrders> orders_;  // of indexes into entries_
  std::unordered_map<InodeId, uint32_t> indexes_;
  uint64_t reads_ = 0;
};

}  // namespace trainfs::client
