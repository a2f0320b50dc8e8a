// Who may keep what he was told, so that nobody relies on anything that is older than a completed
// change. No network, no clock, no store. Owned by the MDS event loop.
//
// Who looks into a directory gets a delegation of it: he may keep its names, absent ones included,
// and attributes, layout and data of the inodes that have them. Others change little of most
// directories, so a delegation remembers what was recalled of it, not what is kept.
#pragma once

#include <map>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "trainfs/protocol/recall.h"
#include "trainfs/protocol/reclaim.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// What a change makes out of date.
struct Outdated {
  struct Changed {
    InodeId inode;
    std::vector<InodeId> directories;  // that name it; itself, if none does
    bool data = false;  // size, layout or contents, too; or which directories name it
    bool goes = false;  // a name of it does, and it may be the last
    friend bool operator==(const Changed&, const Changed&) = default;
  };
  struct Name {
    InodeId directory;
    std::string text = {};  // empty: any of it
    bool whole = false;     // and all that is kept by its delegation
    friend bool operator==(const Name&, const Name&) = default;
  };
  std::vector<Name> names;  // that come or go, or whose files change their owner
  std::vector<Changed> inodes;
  friend bool operator==(const Outdated&, const Outdated&) = default;
};

class LeaseTable {
 public:
  // Recalls of one directory, without a look into it between them, after which all of it is taken
  // back at once, or all of its names; and how many of either a delegation remembers as recalled.
  static constexpr uint32_t kRecallsInRowMax = 32;
  static constexpr size_t kRecalledMax = 4096;

  // ---- what a session is told ----

  // Whether it may keep what it is told now. To be asked in the turn of the event loop in which the
  // store is read: what others are changing, or are about to, is not kept.
  bool keepName(SessionId session, InodeId directory, const std::string& name);
  bool keepNames(SessionId session, InodeId directory);
  bool keepInode(SessionId session, InodeId directory, InodeId inode);
  // It may keep anything, until it has forgotten everything.
  void mayKeepEverything(SessionId session) { everything_[session] = Until::kForgotten; }
  // It existed before this run of the server: the same, or until it says what it keeps.
  void awaitReclaim(SessionId session) { everything_[session] = Until::kReclaimed; }
  // Before it is told anything in this run of the server. False: it has to forget everything.
  bool reclaim(SessionId session, const Reclaim& reclaim);

  // Whether it may keep pages of a file although others write that: who do so tell when they have.
  bool fill(SessionId session, InodeId file);
  // Grows with each page that is kept.
  uint64_t clock() const { return clock_; }

  // ---- changes ----

  // From begin() to end(), which is when the store has the change, nobody but `by` gets to keep any
  // of it.
  void begin(SessionId by, const Outdated& outdated);
  void end(SessionId by, const Outdated& outdated);
  // Who else keeps any of it, and what he has to forget first.
  using Keepers = std::map<SessionId, std::vector<Recall>>;
  Keepers keepers(SessionId by, const Outdated& outdated) const;
  // Who else has kept pages of the file since that time of the clock, or before.
  Keepers fillers(SessionId by, InodeId file, uint64_t since) const;
  // The session has forgotten what it was asked to, at that time of the clock. `directories`: those
  // that name the inode.
  // Returns what is to be recalled from it besides: a directory that others change all the time, or
  // its names.
  std::vector<Recall> forgot(SessionId session, const Recall& recall,
                             const std::vector<InodeId>& directories,
                             uint64_t askedAt = UINT64_MAX);
  // A directory in which `by` changes names is being taken back from it: not before that is over,
  // or it would keep there what it is not known to keep.
  bool leaving(SessionId by, const Outdated& outdated) const;
  // What forgot() returned is still to be recalled.
  bool isTakenBack(SessionId session, const Recall& recall) const;

  // It is gone, and with it what anybody keeps of it: numbers of inodes are not used again.
  void forgetDirectory(InodeId directory);
  void drop(SessionId session);  // it has ended
  size_t delegations(SessionId session) const;

 private:
  enum class Until : uint8_t { kForgotten, kReclaimed };
  struct Delegation {
    SessionId session;
    bool names = false;
    bool leaving = false;       // all of it is being taken back: nothing more is kept
    bool namesLeaving = false;  // its names are: no more of them are kept
    InodeId newest;             // of those told: what is newer cannot be kept
    uint32_t recallsInRow = 0;
    uint32_t nameRecallsInRow = 0;
    std::unordered_map<InodeId, Kept> recalled;  // and not told again: kAttributes, kData
    std::unordered_set<std::string> recalledNames;
    bool keeps(InodeId inode, bool data) const;
    bool keeps(const std::string& name) const { return names && !recalledNames.contains(name); }
  };
  using Delegations = std::vector<Delegation>;
  struct Changer {
    SessionId session;
    std::string name;    // in the directory; empty: any, or the inode itself
    bool whole = false;  // of a directory: all that is kept by its delegation
    friend bool operator==(const Changer&, const Changer&) = default;
  };
  using Changers = std::unordered_map<InodeId, std::vector<Changer>>;

  Delegation* find(SessionId session, InodeId directory);
  const Delegation* find(SessionId session, InodeId directory) const;
  Delegation* delegate(SessionId session, InodeId directory);  // null: it is being taken back
  void erase(SessionId session, InodeId directory);
  void forgetPages(SessionId session, InodeId file, uint64_t askedAt);
  Delegation* lendNames(SessionId session, InodeId directory, const std::string& name);
  std::vector<Recall> forgotName(Delegation& delegation, const Recall& recall);
  const Delegations& of(InodeId directory) const;
  static void unmark(Changers& changers, InodeId inode, const Changer& by);
  // Somebody else changes what `by` asks for.
  static bool changing(const Changers& changers, InodeId inode, const Changer& by);
  bool isTakingBack(SessionId session, InodeId directory) const;
  bool isChangingNames(SessionId session, InodeId directory) const;

  std::unordered_map<InodeId, Delegations> byDirectory_;
  std::map<SessionId, std::unordered_set<InodeId>> bySession_;
  std::map<SessionId, Until> everything_;
  std::unordered_map<InodeId, std::map<SessionId, uint64_t>> fillers_;
  uint64_t clock_ = 0;
  Changers changingNames_, changingInodes_;
};

}  // namespace trainfs::mds
