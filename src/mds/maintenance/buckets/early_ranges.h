// Connects the readers of a large released file with the agent that restores it: which bytes they
// wait for, and which have arrived. See docs/design/buckets.md. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "mds/base/condition.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/namespace.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// What an agent has synced into an unnamed file.
struct SharedFill {
  InodeId fill;
  Origin origin;
  std::vector<FileRange> ranges;
};

// ArrivedData of mds.capnp.
struct ArrivedRanges {
  Node fill;
  std::vector<FileRange> ranges;
  std::string dataOnMdt;
};

// A file has an entry only while a call waits on it, so the limit on those calls bounds the table.
// An agent repeats all its ranges in each call.
class EarlyRanges {
 public:
  static constexpr size_t kWantedMax = 64;

  class File {
   public:
    // For readers. The offset counts as wanted until the promise ends or is dropped.
    kj::Promise<void> awaitNews(uint64_t offsetBytes);
    // Nothing unless the byte at that offset has arrived, and the fill still suits the file.
    std::optional<ArrivedRanges> arrived(const View& view, InodeId file,
                                         uint64_t offsetBytes) const;

    // For the agent.
    void share(SharedFill shared);
    // Up to kWantedMax offsets that have not arrived, oldest first.
    std::vector<uint64_t> wanted() const;
    kj::Promise<void> awaitReader() { return hasReader_.wait(); }

   private:
    struct Readers {
      uint64_t order = 0;
      size_t count = 0;
      Condition news;
    };
    bool has(uint64_t offsetBytes) const;

    SharedFill shared_;
    std::map<uint64_t, Readers> readers_;  // by offset
    uint64_t nextOrder_ = 0;
    Condition hasReader_;
  };

  // The caller keeps the result for as long as any of its promises.
  std::shared_ptr<File> of(InodeId file);

 private:
  std::unordered_map<InodeId, std::weak_ptr<File>> files_;
};

}  // namespace trainfs::mds
