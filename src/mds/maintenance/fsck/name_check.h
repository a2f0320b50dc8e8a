// Whether names and inodes that different MDTs have know of each other, and those that have names
// of one directory agree on it, while all of it goes on changing. Works while somebody waits for
// what it finds, and puts it right if that is wanted. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <map>
#include <string>
#include <vector>

#include "mds/coordination/multi_mdt/coordinator.h"
#include "mds/coordination/multi_mdt/participant.h"
#include "mds/readers/readers.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

class NameCheck {
 public:
  enum class Task : uint8_t { kFind, kMend };
  struct Parts {
    Store& store;
    Participant& participant;
    Coordinator& coordinator;
    Choices& choices;
    kj::Timer& timer;
    Readers& readers;
  };
  NameCheck(Task task, const Parts& parts);

  struct Found {
    std::vector<std::string> problems;
    uint64_t names = 0;  // looked at, in all
    bool end = false;
  };
  // What it finds in about a second. One call at a time.
  kj::Promise<Found> next();

 private:
  using Names = std::map<uint16_t, std::vector<NamedInode>>;

  kj::Promise<void> goOn(Found& found);
  // Names that other MDTs have a part in, by the MDT that is to be asked.
  Names nextNames();
  void look(std::string_view key, std::string_view value, const View& view, Names& names);
  void lookAtInode(const InodeRecord& record, const View& view, Names& names);
  kj::Promise<void> require(uint16_t mdt, std::vector<NamedInode> names, Found& found);
  kj::Promise<void> requireAgreement(InodeId inode, Found& found);
  kj::Promise<void> tell(std::string problem, std::string key, Found& found);
  // Step by step, until nothing is left to be done or it cannot be done now.
  kj::Promise<void> mend(std::string key);
  std::string keyOf(const NamedInode& name) const;  // for MendPlanner; empty: it is gone
  // As this MDT has it now.
  bool isStillSo(const NamedInode& name) const;

  const Task task_;
  Parts parts_;
  const uint16_t mdt_;
  std::string from_;              // the next key; empty: all were looked at
  std::vector<InodeId> singles_;  // to be looked at one by one, before the next ones
  uint64_t seen_ = 0;
};

}  // namespace trainfs::mds
