// The requests of root about draining and removing OSTs. See drain.capnp.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"
#include "protocol/drain_census.h"

namespace trainfs::tfs {

struct OstCensus {
  Failure error;  // ENOTCONN or EAGAIN: a later scan may succeed
  DrainCensus found;
  std::vector<uint16_t> mdts;  // that were scanned
  uint64_t configVersion = 0;  // that all of them had
};

// Reads every inode of every MDT, which takes time. `onStep` is called after each request.
// `purgesTrash`: the MDTs start to purge the files in the trash that are on draining OSTs.
OstCensus scanAllMdts(const Mount& mount, const std::vector<uint32_t>& osts, uint64_t configVersion,
                      const std::function<void()>& onStep, bool purgesTrash = false);

// `census` may be null.
Failure startDrain(const Mount& mount, const std::vector<uint32_t>& osts,
                   const DrainCensus* census);
Failure cancelDrain(const Mount& mount, const std::vector<uint32_t>& osts);
// The census must have found nothing on these OSTs.
Failure removeOsts(const Mount& mount, const std::vector<uint32_t>& osts, const OstCensus& census);

}  // namespace trainfs::tfs
