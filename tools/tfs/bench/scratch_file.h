// A file without a name that holds a known pattern, so that it is gone when the process is. Methods
// throw a Failure. One thread at a time may use each file.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "protocol/move_control.h"
#include "tfs/bench/run_directory.h"
#include "tree/mount_job.h"

namespace trainfs::tfs::bench {

// Data that does not compress, and whose every page names its file and offset.
class DataPattern {
 public:
  explicit DataPattern(size_t bytes);  // a multiple of 4 KiB, at most 1 MiB
  const std::string& at(uint64_t file, uint64_t offsetBytes);
  void write(const Descriptor& to, uint64_t file, uint64_t offsetBytes);
  // Reads and compares.
  void verify(const Descriptor& from, uint64_t file, uint64_t offsetBytes);

 private:
  std::string data_, found_;
};

class ScratchFile {
 public:
  // With an OST, it has one stripe and one copy there, and the client does not buffer its writes.
  // Otherwise it has the directory's layout.
  ScratchFile(const Descriptor& directory, std::optional<uint32_t> ost = {});

  uint64_t sizeBytes() const { return sizeBytes_; }
  void appendMebibyte();
  void sync();
  void verifyMebibyte(uint64_t offsetBytes);
  // Adds how many of its first `bytes` each chain has.
  void countByChain(uint64_t bytes, std::map<uint32_t, uint64_t>& counts) const;
  // It is open for reading and writing.
  const Descriptor& descriptor() const { return reader_; }

 private:
  Descriptor reader_, writer_;
  uint64_t tag_, sizeBytes_ = 0;
  DataPattern pattern_;
};

struct ProbeResult {
  int error = 0;  // ENOTTY: the mount's client has no probes. ETIMEDOUT: the deadline has passed.
  double bytes = 0, seconds = 0;  // of all jobs, and of the longest
  uint64_t value = 0;             // the highest that a job has returned
};
// Has the mount run one job for each file, all at once.
ProbeResult runProbes(const std::vector<const Descriptor*>& files, client::MoveJobKind kind,
                      double seconds, const Cancellation& cancelled,
                      Instant deadline = Instant::max());
std::vector<const Descriptor*> descriptorsOf(const std::vector<ScratchFile>& files);

inline constexpr const char* kClientTooOld =
    "the mount's client is too old; upgrade it and run 'tfs client restart'";

struct Coldness {
  std::string whyWarm;    // empty: the next read of the files goes to the devices
  bool hasDevice = true;  // false: an OST is in memory
};
Coldness evictFromServers(const std::vector<ScratchFile>& files, const Cancellation& cancelled);

}  // namespace trainfs::tfs::bench
