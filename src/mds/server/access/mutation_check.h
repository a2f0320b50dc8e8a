// Checks one mutation or batch of a restricted session. Owned by the request.
#pragma once

#include <optional>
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

  Verdict checkBatchedEntry(const BatchedChange& change);
  Verdict checkBatchedReport(ReportOp& report);

  SessionRights& rights_;
  Inquiry inquiry_;
  bool addedNoReplace_ = false;
};

}  // namespace trainfs::mds
