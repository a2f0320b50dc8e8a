// What the threads of an OSS share about the health of one OST's disk. DiskWatch decides it.
// docs/design/disk-health.md.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include "oss/store/listeners.h"

namespace trainfs::oss {

struct DiskState {
  // Written by the control thread.
  std::atomic<bool> failed{false};     // the OST accepts no changes from clients or MDSs
  std::atomic<bool> withdrawn{false};  // it has failed, and holds no lease either
  std::atomic<uint64_t> failures{0};
  std::string fault;  // for operators; only the control thread reads it
  Listeners changed;

  // Written by the data workers.
  std::atomic<uint64_t> flushes{0};
  // The changes of clients that are executing. A fence does not wait for them on a failed disk, so
  // the OST reports no sizes and stays failed until they are over.
  std::atomic<uint32_t> changes{0};
};

}  // namespace trainfs::oss
