// One read of the store, which remembers what its result depends on. It runs on one thread at a
// time: the event loop or a reader thread.
#pragma once

#include <cstdint>

#include "mds/readers/reader_threads.h"
#include "mds/state/store/recent_changes.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

class StoreRead : public ReadJob {
 public:
  enum class Progress : uint8_t { kFinished, kNeedsDisk, kTooLong };

  explicit StoreRead(Store& store) : store_(store) {}

  // A read that throws is finished, and not current. In the memory lane, it never waits for the
  // disk.
  Progress attempt(ReadLane lane, size_t recordsMax);
  bool run(ReadLane lane) final { return attempt(lane, SIZE_MAX) == Progress::kFinished; }
  // The last attempt has finished, and a new snapshot would give the same result.
  bool isCurrent() const;

 protected:
  virtual void read(const View& view) = 0;

 private:
  Store& store_;
  ReadSet keys_;
  uint64_t position_ = 0;  // in the store's recent changes
  bool hasResult_ = false;
};

}  // namespace trainfs::mds
