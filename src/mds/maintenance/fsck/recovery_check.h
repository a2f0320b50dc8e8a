// Compares the objects on the OSTs with an MDT that was recovered from a checkpoint. Owned by the
// MDS event loop.
//
// Each finding is a line of KIND, INODE, BYTES and PATH, separated by tabs:
//   changed  an object of the file was written after the checkpoint
//   gone     an object of the file is missing
//   moved    the file got other objects after the checkpoint; BYTES are those on one OST
//   newer    the same of a file that the checkpoint does not know; it has no PATH
//   skipped  PATH says what could not be examined
#pragma once

#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "mds/maintenance/fsck/object_check.h"

namespace trainfs::mds {

class RecoveryCheck {
 public:
  struct Parts {
    Store& store;
    OstTable& osts;
    kj::Timer& timer;
    ObjectCheck::PathOf pathOf;
    Readers& readers;
  };
  // `discards`: it destroys the objects that it reports as moved or newer.
  RecoveryCheck(Parts parts, bool discards);

  // What it finds in about a second. One call at a time.
  kj::Promise<ObjectCheck::Found> next();

 private:
  using Lines = std::vector<std::string>;
  struct Expected {
    std::vector<ObjectId> objects;
    std::vector<std::pair<InodeId, bool>> files;  // and whether the object must exist
  };

  std::map<ChainId, Expected> nextFiles();
  kj::Promise<void> examineFiles(Lines& lines);
  // `isGone` receives the files that differ.
  kj::Promise<void> examineChain(ChainId chain, const Expected& expected,
                                 std::map<InodeId, bool>& isGone, Lines& lines);
  kj::Promise<void> examineGroup(ChainId group, const Expected& expected,
                                 std::map<InodeId, bool>& isGone, Lines& lines);
  kj::Promise<void> examineOsts(Lines& lines);
  // Examines one part of its list, and advances `place`; to 0 at the end.
  kj::Promise<void> examineOst(uint32_t ost, uint32_t& place, Lines& lines);
  kj::Promise<void> add(Lines& lines, const char* kind, InodeId file, uint64_t bytes);
  void skip(Lines& lines, ChainId chain, const std::string& why);

  const Parts parts_;
  const bool discards_;
  const Time checkpointTime_;
  FileCursor files_;
  std::deque<uint32_t> left_;            // OSTs whose lists have not begun
  std::map<uint32_t, uint32_t> places_;  // in the lists that have, by OST
  std::set<ChainId> skipped_;
  uint64_t seen_ = 0;
};

}  // namespace trainfs::mds
