// One pass of the scrubber over an OST. It runs on the scrubber's thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <stop_token>
#include <string>

#include "oss/control/scrub_record.h"
#include "oss/control/scrub_steps.h"

namespace trainfs::oss {

class ScrubPass {
 public:
  struct Owner {
    std::function<uint64_t()> bytesPerSecond;          // 0: no limit
    std::function<void(const ScrubRecord&)> progress;  // called often, also during waits
  };
  // Thrown by run() when a stop is requested. The last progress is where to resume.
  struct Stopped {};

  // Continues from the position in `record`.
  ScrubPass(Ost& ost, Workers workers, ScrubRecord record, Owner owner, std::stop_token stop);
  // Returns after the last object. Throws std::runtime_error if the index cannot be read.
  void run();

 private:
  using Clock = std::chrono::steady_clock;
  using Step = std::function<Task<ScrubStep>(DataWorker&, uint32_t ost)>;
  using Visit = std::function<void(const ObjectId&, bool hasRecord)>;
  // In ascending order of severity.
  enum class Finding : uint8_t { kAbsent, kFine, kRepaired, kCorrupt };

  static constexpr size_t kPageKeys = 1000;
  static constexpr uint64_t kStepBytesLeast = 128 * kKiB;  // what a seek counts for in the rate
  static constexpr uint32_t kCorruptPiecesMax = 16;        // then the rest of the object is skipped
  static constexpr std::chrono::milliseconds kPoll{200};
  static constexpr std::chrono::minutes kRetryTimeout{2};

  void forEachObject(std::string from, const Visit& visit);
  void scrubObject(const ObjectId& object, bool hasRecord);
  Finding verifyData(const ObjectId& object, uint64_t& nextBlock);
  ScrubStep verifyPiece(const ObjectId& object, uint64_t block);
  Finding compareCopies(const ObjectId& object);

  void logFailure(const ObjectId& object, int error) const;
  void count(const ObjectId& object, Finding finding);
  void restoreMissingFragments(ChainId group, WorkerThread& worker);

  ScrubStep call(const ObjectId& object, Step step);
  ScrubStep callWithGroup(const ObjectId& fragment, const Step& step);
  bool awaitChain(ChainId chain, uint32_t servingLeast, uint32_t epochLeast,
                  Clock::time_point& deadline);
  bool awaitRetry(std::optional<ChainId> chain, Clock::time_point& deadline);
  bool awaitLease();
  void pace(uint64_t bytes);
  void pause(Clock::duration length);

  Ost& ost_;
  const Workers workers_;
  ScrubRecord record_;
  const Owner owner_;
  const std::stop_token stop_;
  const std::shared_ptr<ScrubBuffer> buffer_ = std::make_shared<ScrubBuffer>();
  const Clock::time_point resyncDeadline_ = Clock::now() + std::chrono::days(1);
  Clock::time_point paidUntil_ = Clock::now();
  std::set<ChainId> stalled_;  // a wait for them has timed out, and nothing has succeeded since
  std::set<ChainId> silentGroups_;  // callWithGroup() has timed out for them in this pass
  uint64_t uncompared_ = 0;
};

}  // namespace trainfs::oss
