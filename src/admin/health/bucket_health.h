// What `tfs health` and `tfs bucket status` say about linked buckets and their agents.
#pragma once

#include <cstdint>
#include <vector>

#include "admin/health/diagnosis.h"

namespace trainfs::tfs {

struct BucketSurvey;

// Pure. `mount` is named in the commands of the remedies.
std::vector<HealthFinding> diagnoseBuckets(const Mount& mount, const BucketSurvey& survey,
                                           int64_t nowSeconds);

// It sends nothing below feature level 13, or without the rights of an administrator.
CheckResult checkBuckets(const Mount& mount, const ClusterSurvey& survey);

}  // namespace trainfs::tfs
