// Findings from what a replica of an MDT reports about its own storage. Pure.
#pragma once

#include <optional>
#include <string>

#include "admin/cluster/survey.h"
#include "admin/health/diagnosis.h"

namespace trainfs::tfs {

// `name` is the target of the finding.
std::optional<HealthFinding> diagnoseReplicaFault(const MdtSurvey& mdt,
                                                  const ReplicaSurvey& replica,
                                                  const std::string& name);
std::optional<HealthFinding> diagnoseReplicaSpace(const MdtSurvey& mdt,
                                                  const ReplicaSurvey& replica,
                                                  const std::string& name);

}  // namespace trainfs::tfs
