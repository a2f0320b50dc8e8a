// The files in the work directory that one run of a class leaves for the next. The caller holds the
// class's lock. The functions throw Failure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "backup_formats/class_state.h"
#include "backup_formats/sorted_index.h"
#include "snapshot/entries.h"

namespace trainfs::tfs {

class StateStore {
 public:
  StateStore(const Folder& work, const std::string& className);

  // Empty if there is none, or if it cannot be read.
  backup::ClassState load(const std::string& destination) const;
  void save(const std::string& destination, const backup::ClassState& state) const;

  // What a full backup has: the kind by inode, and what shows a change by path, size and mtime.
  enum class Index : uint8_t { kMembers, kStamps };
  std::optional<backup::SortedIndex> openIndex(uint64_t run, Index index) const;
  void saveIndex(uint64_t run, Index index, std::vector<backup::SortedIndex::Pair>& pairs) const;

  // Removes the files that these destinations do not need.
  void tidy(const std::vector<std::string>& destinations) const;

 private:
  void write(const std::string& name, const std::string& bytes) const;

  const Folder folder_;
};

}  // namespace trainfs::tfs
