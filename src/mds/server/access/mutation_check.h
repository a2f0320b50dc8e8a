// Checks one mutation or batch of a restricted session. Owned by the request.
#pragma once

#include <optional>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "mds/replica/net/session_access.h"
#include "mds/server/access/inquiry.h"
#include "mds/server/access/session_rights.h"

namespace trainfs::mds {

class MutationCheck final : public ChangeCheck {
 public:
  explicit MutationCheck(SessionRights& rights)
      : rights_(rights), inquiry_(rights.service(), rights.principal()) {}

  std::optional<int> admit(ChangeRequest& request, bool isRepeated) override;
  int translate(int error) const override;
  bool screen(std::vector<BatchedChange>& changes) override;
  kj::Promise<void> wait() override { return inquiry_.wait(); }

 private:
  Verdict judge(ChangeRequest& request);
  Verdict filterAccessed(AccessedOp& op);
  Verdict pinTarget(ChangeRequest& request, InodeId target);
  void keepVictimOpen(ChangeRequest& request, InodeId victim);

  bool findBatched(InodeId inode, InodeFacts& facts);
  bool findHeld(InodeId directory, InodeFacts& facts);
  Verdict mayChangeEntries(const BatchedChange& change, InodeId id, bool removes,
                           InodeFacts& directory);
  Verdict checkBatchedEntry(const BatchedChange& change);
  Verdict checkBatchedNames(const BatchedChange& change);
  Verdict checkBatchedCreate(const BatchedChange& change, const Attributes& directory);
  Verdict checkBatchedAttributes(BatchedChange& change, const Identity& identity);
  Verdict checkBatchedReport(ReportOp& report);

  SessionRights& rights_;
  Inquiry inquiry_;
  bool addedNoReplace_ = false;
  // What the earlier changes of a batch have made of these inodes, and the holds that they begin.
  std::unordered_map<InodeId, InodeFacts> batched_;
  std::unordered_set<InodeId> batchedHolds_;
};

}  // namespace trainfs::mds
