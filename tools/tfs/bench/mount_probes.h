// Measures what applications get from the mount. The functions block, and throw a Failure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "tfs/bench/results.h"
#include "tfs/bench/scratch_file.h"

namespace trainfs::tfs::bench {

struct MountProbe {
  SharedDescriptor directory;
  std::string mountPoint;
  Allowance allowance;
  double seconds = 0;
};

// Makes one file for each thread.
StreamResult writeStreams(const MountProbe& probe, std::vector<ScratchFile>& files,
                          const Cancellation& cancelled);
StreamResult readStreams(const MountProbe& probe, std::vector<ScratchFile>& files,
                         const Cancellation& cancelled);

// The small files are numbered from 0.
Amount createSmallFiles(const MountProbe& probe, const Cancellation& cancelled);
// Drops them from the caches of the kernel and the client. False: the client is too old for that.
bool forgetSmallFiles(const MountProbe& probe, const Cancellation& cancelled);
Amount statSmallFiles(const MountProbe& probe, uint64_t count, const Cancellation& cancelled);
Amount readSmallFiles(const MountProbe& probe, uint64_t count, const Cancellation& cancelled);
void removeSmallFiles(const MountProbe& probe, uint64_t count, const Cancellation& cancelled);

}  // namespace trainfs::tfs::bench
