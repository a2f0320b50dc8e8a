#include "oss/control/scrubber.h"

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstring>
#include <exception>
#include <mutex>
#include <string>

#include "oss/control/scrub_pass.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/cluster_config.h"

namespace trainfs::oss {

// The schedule and the stored record.
class Scrubber::Runner {
 public:
  Runner(Ost& ost, Workers workers)
      : ost_(ost),
        workers_(workers),
        path_(ost.directory + "/" + kScrubFile),
        spread_(blockSum(ost.target.uuid.data(), ost.target.uuid.size())),
        saved_(loadScrubRecord(path_)),
        record_(saved_) {}

  void configure(uint64_t intervalSeconds, uint64_t bytesPerSecond) {
    bytesPerSecond_ = bytesPerSecond;
    const std::lock_guard lock(mutex_);
    intervalSeconds_ = intervalSeconds;
    enabled_ = true;
    if (intervalSeconds != 0 && record_.createdSeconds == 0) record_.createdSeconds = nowSeconds();
    wake_.notify_one();
  }

  void start() {
    const std::lock_guard lock(mutex_);
    enabled_ = true;
    if (!record_.status.running) beginLocked();
    wake_.notify_one();
  }

  ScrubStatus status() const {
    const std::lock_guard lock(mutex_);
    return record_.status;
  }

  void run(const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      const bool due = awaitPass(stop);
      if (due || Clock::now() >= nextSave_) save();
      if (!due) continue;
      try {
        runPass(stop);
      } catch (const ScrubPass::Stopped&) {
        break;
      } catch (const std::exception& exception) {
        spdlog::error("{}: scrub: {}; retrying in a minute", ost_.name, exception.what());
        std::unique_lock lock(mutex_);
        wake_.wait_for(lock, stop, std::chrono::minutes(1), [] { return false; });
      }
    }
    save();
  }

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::minutes kSaveInterval{1};

  static int64_t nowSeconds() {
    return std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
  }

  ScrubRecord snapshot() const {
    const std::lock_guard lock(mutex_);
    return record_;
  }

  void beginLocked() {
    record_ = {.status = {.running = true,
                          .startedSeconds = nowSeconds(),
                          .finishedSeconds = record_.status.finishedSeconds},
               .createdSeconds = record_.createdSeconds};
  }

  // Waits for up to a second. Returns whether a pass is to run.
  bool awaitPass(const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    const bool due = wake_.wait_for(lock, stop, std::chrono::seconds(1), [&] {
      return enabled_ && (record_.status.running ||
                          isScrubDue(record_, intervalSeconds_, spread_, nowSeconds()));
    });
    if (!due || stop.stop_requested()) return false;
    if (!record_.status.running) beginLocked();
    return true;
  }

  void runPass(const std::stop_token& stop) {
    const ScrubRecord from = snapshot();
    spdlog::info("{}: scrub {}", ost_.name, from.object == ObjectId{} ? "started" : "resumed");
    const ScrubPass::Owner owner{.bytesPerSecond = [this] { return bytesPerSecond_.load(); },
                                 .progress = [this](const ScrubRecord& now) { progress(now); }};
    ScrubPass(ost_, workers_, from, owner, stop).run();
    const ScrubStatus status = finish();
    save();
    spdlog::log(status.corrupt == 0 ? spdlog::level::info : spdlog::level::err,
                "{}: scrub finished: {} objects, {} bytes, {} repaired, {} corrupt", ost_.name,
                status.objectsDone, status.bytesDone, status.repaired, status.corrupt);
  }

  void progress(const ScrubRecord& now) {
    {
      const std::lock_guard lock(mutex_);
      record_.status = now.status;
      record_.object = now.object;
      record_.nextBlock = now.nextBlock;
    }
    if (Clock::now() >= nextSave_) save();
  }

  ScrubStatus finish() {
    const std::lock_guard lock(mutex_);
    record_.status.running = false;
    record_.status.finishedSeconds = nowSeconds();
    record_.status.objectsTotal = record_.status.objectsDone;
    return record_.status;
  }

  // A failure only costs the progress, and only if the server restarts.
  void save() {
    const ScrubRecord record = snapshot();
    if (record == saved_) return;
    nextSave_ = Clock::now() + kSaveInterval;
    const Status status = saveScrubRecord(path_, record);
    if (status)
      saved_ = record;
    else if (!saveFailed_)
      spdlog::warn("{}: cannot write {}: {}; a restart would lose the progress of the scrub",
                   ost_.name, path_, std::strerror(status.error().code()));
    saveFailed_ = !status;
  }

  Ost& ost_;
  const Workers workers_;
  const std::string path_;
  const uint64_t spread_;
  std::atomic<uint64_t> bytesPerSecond_{kScrubRateDefault * kMiB};

  // Of the scrubber's thread.
  ScrubRecord saved_;
  Clock::time_point nextSave_;
  bool saveFailed_ = false;

  mutable std::mutex mutex_;  // guards what follows
  std::condition_variable_any wake_;
  ScrubRecord record_;
  uint64_t intervalSeconds_ = 0;
  bool enabled_ = false;
};

Scrubber::Scrubber(Ost& ost, Workers workers)
    : runner_(std::make_unique<Runner>(ost, workers)),
      thread_([this](const std::stop_token& stop) { runner_->run(stop); }) {}

Scrubber::~Scrubber() = default;

void Scrubber::configure(uint64_t intervalSeconds, uint64_t bytesPerSecond) {
  runner_->configure(intervalSeconds, bytesPerSecond);
}

void Scrubber::start() {
  runner_->start();
}

ScrubStatus Scrubber::status() const {
  return runner_->status();
}

}  // namespace trainfs::oss
