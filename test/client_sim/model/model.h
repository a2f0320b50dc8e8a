// What the file system may show, and which losses it must have reported
// (docs/design/client-simulator.md). Each fact is a register that starts at 0. A read may return
// the value of any change that no other change has certainly replaced before the read began.
#pragma once

#include <deque>

#include "client_sim/node/vfs.h"

namespace trainfs::client_sim {

struct Fact {
  enum Kind : uint8_t {
    kEntry,  // the inode that a name leads to
    kMode,
    kOwner,
    kXattr,
    kCell,   // eight bytes of a file; 0 beyond its end
    kReach,  // whether the file is long enough to have that cell
  };
  static constexpr size_t kCellBytes = 8, kCells = kSimulatedFileBytes / kCellBytes;
  static Fact of(const Name& name) { return {name.directory, kEntry, 0, name.name}; }

  InodeId inode;
  Kind kind = kEntry;
  size_t cell = 0;
  std::string name = {};
  friend auto operator<=>(const Fact&, const Fact&) = default;
};

// As the value of a change, any value. As a value that was read, any but 0.
inline constexpr uint64_t kSomeValue = UINT64_MAX;

struct Change {
  enum class State : uint8_t {
    kInDoubt,  // it may take effect at any time
    kRefused,
    kAcknowledged,  // it is lost if its mount has trouble
    kStored,
  };

  Fact fact;
  uint64_t value = 0;
  const MountFacts* mount = nullptr;
  int pid = 0;
  Moment begunAt = 0, endedAt = kNever;
  State state = State::kInDoubt;
  bool wasMissed = false;  // by a read
  // A call that builds on it has failed: any call, one of its own process, or a rename or link.
  bool isReported = false, isReportedToOwner = false, isReportedByRename = false;
};

class Model {
 public:
  // The rows of the rule in docs/design/lost-changes.md.
  enum class Row : uint8_t { kRename, kChange, kSync, kClose, kUnmount };
  using Scope = std::function<bool(const Change&)>;

  explicit Model(Cluster& cluster) : cluster_(cluster) {}

  Change& begin(const Caller& caller, const Fact& fact, uint64_t value);
  // Of a read from `since` until now. The changes that `ignoredPid` has begun since then
  // do not count, so that a call can read what it replaces.
  std::vector<uint64_t> possibleValues(const Fact& fact, Moment since, int ignoredPid = 0);
  void observe(const Caller& caller, const Fact& fact, uint64_t value, Moment since);
  std::vector<std::string> namesEverIn(InodeId directory) const;
  bool isCertainlyEmpty(InodeId directory, Moment since);

  // A call that began at `since` has changed the inode's ctime, and maybe removed it.
  void noteTouched(InodeId inode, Duration since);
  void observeLinks(const Attributes& file, Moment since);
  void observeTimes(const Attributes& attributes, Moment since);

  // A call that builds on the mount's changes in `scope` has succeeded, or has failed with EIO.
  void confirm(const Caller& caller, Row row, Moment since, const Scope& scope);
  void report(const Caller& caller, Row row, const Scope& scope);
  // A rename or link may still be queued. Once the MDS has it, it must have what it builds on too:
  // the changes in `scope`, and the earlier ones of the directory's entries.
  void expectPublication(const Change& entry, InodeId inode, Moment since, Scope scope);
  void checkPublications();

  // The inode has or has had a name there. Those in a checkpoint stay where they were made.
  void noteName(InodeId inode, InodeId directory) { parents_[inode].insert(directory); }
  Scope changesAround(InodeId inode);  // those of its directories
  bool isAtOrBelow(InodeId inode, InodeId top) const;
  bool hasAnyMountLost() const;

 private:
  struct Touch {
    Moment at;
    Time ctime;
    bool isRemoved;
  };

  struct Publication {
    const Change* entry;
    InodeId inode;
    Moment since;
    Scope scope;
  };

  void confirm(const MountFacts& mount, int pid, Row row, Moment since, const Scope& scope);
  std::optional<uint64_t> storedValue(const Fact& fact);
  bool isLatest(const Change& change);
  std::string describe(const Fact& fact);

  Cluster& cluster_;
  std::deque<Change> changes_;
  std::map<Fact, std::vector<Change*>> history_;
  std::vector<Publication> publications_;
  std::multimap<InodeId, Touch> touches_;
  std::map<InodeId, std::set<InodeId>> parents_;
};

}  // namespace trainfs::client_sim
