// The leader's side of the work that agents do on one file: restores, releases and exports. See
// buckets.capnp for the requests. Its callers have checked the rights, and must not drop the
// promises, because that would give up a recall before the command is applied. Owned by the MDS
// event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <memory>
#include <string>
#include <unordered_map>

#include "buckets.capnp.h"
#include "mds/base/condition.h"
#include "mds/base/statistics.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/state/model/command.h"

namespace trainfs::mds {

class TaskService;
class TierService;

class TransferService {
 public:
  using Reply = rpc::bucket::Reply;
  using Fills = capnp::List<rpc::bucket::Fill>::Reader;

  // A fill that its agent has not opened or ended after this time is removed.
  static constexpr kj::Duration kUnopenedFillLifetime = 60 * kj::SECONDS;
  static constexpr size_t kUnopenedFillsMax = 64 << 10;

  TransferService(const PolicyParts& parts, TierService& tiers, TaskService& tasks,
                  BucketStatistics& statistics)
      : parts_(parts), tiers_(tiers), tasks_(tasks), statistics_(statistics) {}

  // These give an errno, or 0.
  kj::Promise<int> beginFill(std::shared_ptr<Session> session, InodeId inode, Origin origin,
                             Reply::Builder reply);
  kj::Promise<int> commitFill(SessionId session, CommitFillOp op, Reply::Builder reply);
  kj::Promise<int> beginFills(std::shared_ptr<Session> session, Fills fills, Reply::Builder reply);
  kj::Promise<int> endFills(std::shared_ptr<Session> session, Fills fills, Reply::Builder reply);
  kj::Promise<int> commitRelease(SessionId session, bool sparesOpen, ReleaseDataOp op,
                                 Reply::Builder reply);
  kj::Promise<int> beginExport(std::shared_ptr<Session> session, BeginExportOp op,
                               Reply::Builder reply);
  int checkExport(InodeId inode, uint64_t attempt);
  kj::Promise<int> commitExport(SessionId session, CommitExportOp op, Reply::Builder reply);

  // The session opens the file for writing. True: it is a new fill, which has the session's write
  // mark already, so the open needs no command.
  bool opensFill(const Session& session, InodeId inode);

  // Runs as long as the server leads.
  kj::Promise<void> run();

 private:
  struct UnopenedFill {
    SessionId session;
    kj::TimePoint deadline;
  };

  // EAGAIN as for Choices::chains().
  Result<Layout> placeFill(const InodeRecord& file);
  Status checkFills(Fills fills) const;
  // Adds a file to the command, or says why it cannot be part of one.
  Status planFill(rpc::bucket::Fill::Reader fill, BeginFillsOp& op);
  // False: the session has too many open files.
  bool noteFill(Session& session, InodeId fill);
  void noteRestored(const CommitFillOp& op);
  void describeFile(InodeId inode, Reply::Builder reply);

  PolicyParts parts_;
  TierService& tiers_;
  TaskService& tasks_;
  BucketStatistics& statistics_;
  std::unordered_map<InodeId, UnopenedFill> unopened_;
  Condition filling_;
};

}  // namespace trainfs::mds
