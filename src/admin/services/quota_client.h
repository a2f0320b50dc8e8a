// What tfs asks of the MDTs about quotas. Each call takes a bounded time; of several servers of one
// the first that answers is asked. Each MDT counts what it has: the sums are told. New limits are
// told to all, which would hear of them a little later from MDT0.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"
#include "admin/services/quota_owner.h"

namespace trainfs::tfs {

struct QuotaOf {
  uint64_t used = 0;
  uint64_t soft = 0, hard = 0;  // 0: no limit
  int64_t graceEnds = 0;        // more than `soft` is used: until then, in seconds since 1970
};

struct Quota {
  uint32_t id = 0;
  QuotaOf bytes, inodes;
};

struct QuotaAnswer {
  Failure error;
  std::vector<Quota> quotas;  // by id
  uint64_t graceBytesSeconds = 0, graceInodesSeconds = 0;
};

// A refusal has no message and no `reasons`. Its code is EPERM if the user may not see that, and
// EACCES if the key does not allow it.
// Who from `first` to `last` has used something or has a limit, and the graces of this kind.
QuotaAnswer readQuotas(const Mount& mount, QuotaKind kind, uint32_t first, uint32_t last);
// Only the graces, which every user may see.
QuotaAnswer readQuotaGraces(const Mount& mount, QuotaKind kind);
// The four limits.
Failure setQuota(const Mount& mount, QuotaKind kind, const Quota& quota);
Failure setQuotaGrace(const Mount& mount, QuotaKind kind, uint64_t bytesSeconds,
                      uint64_t inodesSeconds);

}  // namespace trainfs::tfs
