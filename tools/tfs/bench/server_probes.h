// Measures the disks of OSTs and the links to their servers, each without the other. The functions
// block. They throw a Failure unless they say otherwise.
#pragma once

#include <array>
#include <atomic>
#include <vector>

#include "tfs/bench/results.h"
#include "tfs/bench/scratch_file.h"

namespace trainfs::tfs::bench {

struct DiskGroup {
  std::vector<OstTask> tasks;
  double seconds = 0;       // for all of it
  double replySeconds = 0;  // for which to wait for an OST's first reply
  // By task, for the caller after a timeout: a request to that OST is in flight.
  std::array<std::atomic<bool>, kDisksAtOnce> isWaiting = {};
};
struct DiskOutcome {
  DiskResult result;
  Failure failure;  // of this OST alone
};
std::vector<DiskOutcome> measureDisks(const Descriptor& directory, DiskGroup& group,
                                      const Cancellation& cancelled);

// True if this node has that address.
bool isOwnAddress(const std::string& host);

// Files that are in the page caches of the OSTs, which take turns.
std::vector<ScratchFile> makeLinkFiles(const Descriptor& directory,
                                       const std::vector<uint32_t>& osts, size_t count,
                                       double replySeconds, const Cancellation& cancelled);
double measureRoundTripUs(const ScratchFile& file, double seconds, const Cancellation& cancelled);
Amount measureLinks(const std::vector<ScratchFile>& files, double seconds,
                    const Cancellation& cancelled);

}  // namespace trainfs::tfs::bench
