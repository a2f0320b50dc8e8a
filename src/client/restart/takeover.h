// Restores the client library from the records of a process that has handed its mount over, or has
// died. docs/design/restart.md has the reasons.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "auth/grants.h"
#include "client/client.h"
#include "client/ops/open_file.h"
#include "client/records/records.h"

namespace trainfs::client {

class Takeover {
 public:
  // Before Client::start(), and after the root is set. `keepsCaches`: handOver() has returned true.
  Takeover(Client& client, bool keepsCaches);

  // Also before Client::start(), for each open file.
  ops::FileHandle inheritHandle(InodeId id, int flags, uint64_t lossMark, auth::Grant grant);

  // After Client::start(), and before any operation. It waits for no server. The upper cache may
  // keep directory entries of the predecessor for `entriesLast`.
  void finish(std::chrono::milliseconds entriesLast);

 private:
  struct Writer {
    InodePtr inode;
    bool mayBeInFlight = false;
    uint32_t failures = 0;
    LayoutGuard::Ticket ticket;  // a move must wait for the predecessor's writes too
    std::vector<Recorded<ChangeRecord>> changes;  // if there are any, the size has to be recovered
  };
  using WriterPtr = std::shared_ptr<Writer>;

  void inheritPast();
  void inheritChanges();
  void inheritMutations();
  void awaitMutations();
  Writer& writerOf(const InodePtr& inode);
  static void fence(Client& client, const WriterPtr& writer, const Pass& pass);
  static void report(Client& client, const WriterPtr& writer, const Pass& pass);

  Client& client_;
  const bool keepsCaches_;
  const uint64_t coherenceVersion_;
  std::vector<InodeId> uncovered_;
  std::map<InodeId, WriterPtr> writers_;
  // By MDT: the predecessor had mutations in flight there.
  std::map<uint16_t, std::shared_ptr<void>> unsettled_;
  std::function<void()> finishLocks_;
};

}  // namespace trainfs::client
