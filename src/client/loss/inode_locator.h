// Finds the directories above an inode. It asks the MDS, because the client knows only where it
// last saw the inode. It does not wait for an MDT that is down. Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <functional>
#include <memory>

#include "client/base/alarms.h"
#include "client/cache/inodes.h"
#include "client/cache/loss_ledger.h"
#include "client/mds/mds_client.h"

namespace trainfs::client {

class InodeLocator {
 public:
  static constexpr std::chrono::seconds kTimeout{1};
  // An inode with more ancestors, or with more than one page of names, may be anywhere.
  static constexpr size_t kAncestorsMax = 4096;

  InodeLocator(MdsClient& mds, Inodes& inodes, Alarms& alarms)
      : mds_(mds), inodes_(inodes), alarms_(alarms) {}

  // Runs `next` within kTimeout.
  void locate(InodeId inode, std::function<void(Location)> next);

 private:
  struct Search;
  Location lastSeen(InodeId inode);
  void ask(const std::shared_ptr<Search>& search, InodeId inode);
  void takeNames(const std::shared_ptr<Search>& search, const Result<NamesPage>& page);
  static void finish(Search& search, Location location);

  MdsClient& mds_;
  Inodes& inodes_;
  Alarms& alarms_;
  // The searches that have timed out and still wait. No other begins for an inode of that MDT.
  std::array<std::atomic<int>, kMdtsMax> overdue_{};
};

}  // namespace trainfs::client
