// Verifies every object of one OST in the background, and has corrupt replicas repaired.
//
// One thread per OST. It walks the index in key order and sets the pace. The data worker that owns
// an object does the reading, one piece at a time. Rules and the stored record:
// docs/formats/ost.md.
#pragma once

#include <cstdint>
#include <memory>
#include <thread>

#include "oss/control/scrub_record.h"
#include "oss/data/data_worker.h"

namespace trainfs::oss {

// All methods are thread-safe.
class Scrubber {
 public:
  // The OST and the workers outlive the scrubber. Every worker already has the OST.
  Scrubber(Ost& ost, Workers workers);
  // Stops promptly and stores the position. A worker finishes the piece that it is reading.
  ~Scrubber();
  Scrubber(const Scrubber&) = delete;
  Scrubber& operator=(const Scrubber&) = delete;

  // No pass starts or resumes by itself before the first call. An interval of 0 means that passes
  // start only on request. A rate of 0 means no limit.
  void configure(uint64_t intervalSeconds, uint64_t bytesPerSecond);
  // Starts a pass, unless one is running. status().running is true when it returns.
  void start();
  ScrubStatus status() const;

 private:
  class Runner;

  std::unique_ptr<Runner> runner_;
  std::jthread thread_;  // last: it uses the runner
};

}  // namespace trainfs::oss
