// What the trash of one MDT holds, by user and by chain. It reads the counters, and one entry of
// each user. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "mds/base/trash_amount.h"
#include "mds/state/model/trash_records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

struct TrashCensus {
  struct User {
    TrashUsage usage;
    uint64_t oldestNs = 0;  // 0: the user has no record
  };
  struct Chain {  // for one copy
    TrashAmount total;
    std::vector<std::pair<uint32_t, TrashAmount>> users;
  };
  std::map<uint32_t, User> users;    // by uid
  std::map<uint32_t, Chain> chains;  // by ID
  bool hasRecords = false;
};

// It passes over corrupt records.
TrashCensus takeTrashCensus(const View& view);

}  // namespace trainfs::mds
