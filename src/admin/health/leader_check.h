// For the health checks that ask the leader of each MDT.
#pragma once

#include "admin/health/diagnosis.h"

namespace trainfs::tfs {

// `ask` gets a Mount and returns a Failure. The result has the first of those, and no findings.
CheckResult askEachLeader(const char* check, const Mount& mount, const ClusterSurvey& survey,
                          const auto& ask) {
  CheckResult result;
  for (const MdtSurvey& mdt : survey.mdts) {
    const ReplicaSurvey* leader = mdt.leader();
    if (leader == nullptr) continue;  // another finding reports that
    Mount source = mount.withServers({leader->address});
    source.mdt = mdt.index;
    if (const Failure error = ask(source); error && result.unchecked.empty())
      result.unchecked.push_back({check, error.message});
  }
  result.hasFailed = !result.unchecked.empty();
  return result;
}

}  // namespace trainfs::tfs
