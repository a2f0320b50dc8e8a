// Mutations whose callers were killed before the reply came. A server that is down can still
// execute them when it returns. Later calls that concern the same entry or inode wait for the
// outcome, so that a process has no effect after it was seen to end. All other calls go on.
// Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <list>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::client {

// What a mutation changes, or a call depends on.
struct Subject {
  enum class Part : uint8_t {
    kData,  // size, times, flags or layout of a file: the change may be waiting for an OST
    kAttributes,
    kEntry,  // `name` in the directory
    // Only for calls that depend on it:
    kAnyEntry,
    kAnyMetadata,  // every part but kData, of every inode
  };
  Part part = Part::kData;
  InodeId inode = kNoInode;
  std::string name = {};
  friend auto operator<=>(const Subject&, const Subject&) = default;
};
using Subjects = std::vector<Subject>;

class AbandonedChanges {
 public:
  void add(const Subjects& changed);
  void settled(const Subjects& changed);

  // True if there is one that changes more than kData.
  bool anyMetadata() const { return metadata_ != 0; }
  bool concerns(const Subjects& needed);
  // Runs `next` when none concerns `needed`: now, or on the thread that settles the last.
  void after(Subjects needed, std::function<void()> next);

 private:
  struct Waiter {
    Subjects needed;
    std::function<void()> next;
  };
  bool isInDoubt(const Subjects& needed) const;  // mutex_ held

  std::mutex mutex_;
  std::multiset<Subject> changed_;
  std::atomic<size_t> metadata_{0};
  std::list<Waiter> waiters_;
};

}  // namespace trainfs::client
