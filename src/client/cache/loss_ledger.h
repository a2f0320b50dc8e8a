// The changes that this mount has acknowledged and then lost, and which calls have yet to fail for
// them (docs/design/lost-changes.md). It sends no request. Thread-safe; its lock comes last.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/cache/entry_names.h"
#include "client/records/lost_change_record.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

// The caller of an operation. 0: unknown.
struct CallingProcess {
  int id = 0, group = 0, session = 0;
};

// Where an inode is.
struct Location {
  enum class Source : uint8_t {
    kUnknown,   // it may be anywhere
    kLastSeen,  // its MDT has not replied
    kMds,
    kGone,
  };
  Source source = Source::kUnknown;
  std::vector<InodeId> ancestors = {};  // of all its names, the nearest first
  std::string path = {};                // from the root of the mount; only with kMds

  bool mayBeBelow(InodeId directory) const;
};

class LossLedger {
 public:
  // Inodes and entries together. Beyond it the oldest losses count as one whose place is unknown.
  static constexpr size_t kLossesMax = 65'536;
  // After one process has got a directory's error, the others get it for this long.
  static constexpr std::chrono::hours kWitnessTime{24};

  // The values are part of LostChangeRecord. kLink: a further name of the inode.
  enum Part : uint8_t { kData = 1, kAttributes = 2, kEntries = 4, kLink = 8 };
  // The processes that ran when a loss was noticed, in ascending order. May be null.
  using Witnesses = std::shared_ptr<const std::vector<int>>;

  explicit LossLedger(RecordFile* records) : records_(records) {}
  // These come before any other call. The listeners may run under an inode's mutex.
  void onLoss(std::function<void()> listener) { listener_ = std::move(listener); }
  void onRepair(std::function<void()> listener) { repairListener_ = std::move(listener); }
  void inherit(const Witnesses& witnesses);

  bool isEmpty() const { return size_ == 0; }
  // Counts all losses of this process.
  uint64_t count() const { return count_; }

  void add(InodeId inode, Part part);
  // `made` is kNoInode for a removal, and kNewName for a rename or link to this name.
  static constexpr InodeId kNewName{UINT64_MAX - 1};
  void addEntry(EntryName entry, InodeId made, const Witnesses& witnesses);

  // ---- True: the call has to fail, and its caller now counts as told. ----

  // A change in the directory, or an fsync of the inode.
  bool refusesChangeIn(InodeId directory, CallingProcess caller);
  bool refusesSyncOf(InodeId inode, CallingProcess caller);
  bool refusesSyncOf(EntryName entry, CallingProcess caller);
  // A rename or a hard link.
  bool refusesMoveOf(EntryName entry);
  bool refusesMoveOf(InodeId inode, bool isDirectory, CallingProcess caller);
  // An unlink, or a rename that replaces the file. Its caller may count on a link that is lost.
  bool refusesRemovalOf(InodeId file) { return dropLostLink(file); }
  bool mayHaveLostLinks() const { return mayHaveLostLinks_; }
  // Before an unmount: describes the losses for which no call has failed. It uses no error up,
  // because the mount may be busy or have bind mounts. It repeats a loss for ten minutes.
  std::vector<std::string> listUnreported();
  // After the unmount: those that were not listed either.
  std::vector<std::string> takeUnreported();

  // Programs answer a failed rename with a copy, and a failed link with a rename. So the ledger
  // remembers the new name of each process's last such call for a few seconds.
  struct RefusedTarget {
    InodeId directory;
    std::string name;
    bool wasLink = false;
    int64_t seconds = 0;
  };
  void noteRefusedTarget(int process, EntryName target, bool wasLink);
  std::optional<RefusedTarget> refusedTargetOf(int process) const;
  void dropRefusedTarget(int process);
  bool hasRefusedTargets() const { return hasRefusedTargets_; }

  // A change in the inode or its fsync may have to fail.
  bool isDue(InodeId inode, CallingProcess caller) const;
  // kNoInode stands for any directory.
  bool hasEntriesIn(InodeId directory) const;
  // A handle's fsync has failed for the inode.
  void noteReported(InodeId inode);

  // ---- Later changes that replace lost ones. `before` is count() when the change began. ----

  // `directory`: the one that the change has made under this name, if any.
  void noteEntryChanged(EntryName entry, InodeId directory, uint64_t before);
  void noteEmptied(InodeId file);
  void noteLinked(InodeId file) { dropLostLink(file); }
  void noteRemoved(InodeId inode);
  // Drops the losses that are older than kWitnessTime, and that all calls have reported.
  void expire();

  // ---- where the losses are ----

  // The inodes whose location is not from the MDS, or with `only` has that source.
  std::vector<InodeId> unlocated(size_t most, std::optional<Location::Source> only = {}) const;
  // Those that can still fail a rename, beginning with the ones below `directory`.
  std::vector<InodeId> guarding(InodeId directory, size_t most) const;
  void setLocation(InodeId inode, Location location);
  // The inodes that should fail a rename by another client, for losses up to that age. An MDT knows
  // only its own part of a path, so each loss also adds its lowest ancestor in each further part.
  struct Notice {
    InodeId inode;
    uint64_t stamp;  // higher for a later loss
  };
  std::vector<Notice> notices(std::chrono::seconds age) const;
  // Describes each loss once, and once more if its path was unknown then.
  std::vector<std::string> takeUnlogged();

 private:
  enum class Logged : uint8_t { kNot, kByNumber, kByPath };
  struct Entry {
    InodeId made;
    uint64_t number = 0;
    bool isSyncRefused = false, isRenameRefused = false;
    Logged logged = Logged::kNot;
    Recorded<LostChangeRecord> record = {};
  };
  using Entries = std::map<std::string, Entry, std::less<>>;
  // An inode with losses of its own or of its entries.
  struct Site {
    uint8_t parts = 0;
    Entries entries;
    int64_t seconds = 0;  // of the last loss
    uint32_t number = 0;  // count() before it
    Location location;
    InodeId refusedAt;  // neither this inode nor those above it fail another rename
    bool isReported = false;
    std::optional<int64_t> listedAt;
    Witnesses witnesses;
    std::set<int> toldProcesses, toldGroups, toldSessions;  // only witnesses
    Logged logged = Logged::kNot;
    Recorded<LostChangeRecord> record;

    bool hasOwnLoss() const { return (parts & (kData | kAttributes)) != 0; }
    bool isIncomplete() const { return hasOwnLoss() || !entries.empty(); }
    bool isSettled() const { return isReported && (refusedAt != kNoInode || !isIncomplete()); }
    bool isWitness(int process) const;
    bool isDueTo(CallingProcess caller) const;
  };
  // The site of the losses beyond the limit.
  static constexpr InodeId kAnywhere{UINT64_MAX};

  static bool guards(InodeId id, const Site& site, InodeId moved);
  Site* find(InodeId id) REQUIRES(mutex_);
  Entry* find(EntryName entry) REQUIRES(mutex_);
  Site& renew(InodeId id, Part part) REQUIRES(mutex_);
  void makeRoom() REQUIRES(mutex_);
  bool dropLostLink(InodeId file) EXCLUDES(mutex_);
  bool tell(InodeId id, CallingProcess caller) REQUIRES(mutex_);
  void adopt(InodeId lost, InodeId made, const Site& parent) REQUIRES(mutex_);
  InodeId eraseEntry(Site& site, Entries::iterator entry) REQUIRES(mutex_);
  void erase(InodeId top) REQUIRES(mutex_);
  std::vector<std::string> listUnlessBefore(int64_t seconds) EXCLUDES(mutex_);
  bool isInLostEntry(InodeId id) const REQUIRES(mutex_);
  std::string pathOf(InodeId id) const REQUIRES(mutex_);
  void record(InodeId id, Site& site);
  void record(EntryName name, Entry& entry);

  RecordFile* const records_;
  std::function<void()> listener_ = [] {}, repairListener_ = [] {};
  std::atomic<size_t> size_{0};
  std::atomic<uint64_t> count_{0};
  std::atomic<bool> hasRefusedTargets_{false}, mayHaveLostLinks_{false};
  mutable Mutex mutex_;
  std::map<InodeId, Site> sites_ GUARDED_BY(mutex_);
  // The entry of each inode that a lost change has made.
  std::map<InodeId, std::pair<InodeId, std::string>> origins_ GUARDED_BY(mutex_);
  std::map<int, RefusedTarget> refusedTargets_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::client
