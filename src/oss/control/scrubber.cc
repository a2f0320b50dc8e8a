#include "oss/control/scrubber.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <exception>
#include <utility>
#include <vector>

#include "base/small_file.h"
#include "oss/control/scrub_pass.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

namespace {

constexpr size_t kAddedCorruptMax = 16384;

ScrubStatus withCorrupt(ScrubStatus status, const std::vector<ObjectId>& objects) {
  for (const ObjectId& object : objects) {
    if (std::ranges::count(status.corruptObjects, object) > 0) continue;
    ++status.corrupt;
    if (status.corruptObjects.size() < ScrubStatus::kCorruptObjectsMax)
      status.corruptObjects.push_back(object);
  }
  return status;
}

}  // namespace

Scrubber::Scrubber(Ost& ost, Workers workers)
    : ost_(ost),
      workers_(workers),
      path_(ost.directory + "/" + kScrubFile),
      spread_(blockSum(ost.target.uuid.data(), ost.target.uuid.size())),
      saved_(loadScrubRecord(path_)),
      record_(saved_),
      thread_([this](const std::stop_token& stop) { run(stop); }) {}

void Scrubber::configure(uint64_t intervalSeconds, uint64_t bytesPerSecond) {
  bytesPerSecond_ = bytesPerSecond;
  const MutexLock lock(mutex_);
  intervalSeconds_ = intervalSeconds;
  enabled_ = true;
  if (intervalSeconds != 0 && record_.createdSeconds == 0) record_.createdSeconds = nowSeconds();
  wake_.notify_one();
}

void Scrubber::start() {
  const MutexLock lock(mutex_);
  enabled_ = true;
  if (!record_.status.running) beginPass();
  wake_.notify_one();
}

ScrubStatus Scrubber::status() const {
  const MutexLock lock(mutex_);
  return withCorrupt(record_.status, added_);
}

void Scrubber::addCorrupt(const std::vector<ObjectId>& objects) {
  const MutexLock lock(mutex_);
  for (const ObjectId& object : objects)
    if (noted_.size() < kAddedCorruptMax && noted_.insert(object).second) added_.push_back(object);
  if (!record_.status.running)
    record_.status = withCorrupt(record_.status, std::exchange(added_, {}));
}

void Scrubber::run(const std::stop_token& stop) {
  // The pass reports the single copies that have lost their checksums.
  if (ost_.index->hasLostRecords()) {
    const MutexLock lock(mutex_);
    beginPass();
  }
  while (!stop.stop_requested()) {
    const bool due = awaitPass(stop);
    if (due || Clock::now() >= nextSave_) save();
    upkeep_.step();
    if (!due) continue;
    try {
      runPass(stop);
    } catch (const ScrubPass::Stopped&) {
      break;
    } catch (const std::exception& exception) {
      spdlog::error("{}: scrub: {}; retrying in a minute", ost_.name, exception.what());
      MutexLock lock(mutex_);
      wake_.wait_for(lock, stop, std::chrono::minutes(1), [] { return false; });
    }
  }
  save();
}

ScrubRecord Scrubber::snapshot() const {
  const MutexLock lock(mutex_);
  return record_;
}

void Scrubber::beginPass() {
  noted_.clear();
  record_ = {.status = {.running = true,
                        .startedSeconds = nowSeconds(),
                        .finishedSeconds = record_.status.finishedSeconds},
             .createdSeconds = record_.createdSeconds};
}

// Waits for up to a second. Returns whether a pass is to run.
bool Scrubber::awaitPass(const std::stop_token& stop) {
  MutexLock lock(mutex_);
  const bool due = wake_.wait_for(lock, stop, std::chrono::seconds(1), [&] {
    mutex_.assertHeld();
    return enabled_ &&
           (record_.status.running || isScrubDue(record_, intervalSeconds_, spread_, nowSeconds()));
  });
  if (!due || stop.stop_requested()) return false;
  if (!record_.status.running) beginPass();
  return true;
}

void Scrubber::runPass(const std::stop_token& stop) {
  const ScrubRecord from = snapshot();
  spdlog::info("{}: scrub {}", ost_.name, from.object == ObjectId{} ? "started" : "resumed");
  const ScrubPass::Owner owner{.bytesPerSecond = [this] { return bytesPerSecond_.load(); },
                               .progress = [this](const ScrubRecord& now) { progress(now); }};
  ScrubPass(ost_, workers_, from, owner, stop).run();
  // The pass may have repaired replicas that are marked as damaged.
  for (const ChainEpochPtr& epoch : ost_.chains.epochs()) ++epoch->checksWanted;
  const ScrubStatus status = finish();
  save();
  spdlog::log(status.corrupt == 0 ? spdlog::level::info : spdlog::level::err,
              "{}: scrub finished: {} objects, {} bytes, {} repaired, {} corrupt", ost_.name,
              status.objectsDone, status.bytesDone, status.repaired, status.corrupt);
}

void Scrubber::progress(const ScrubRecord& now) {
  {
    const MutexLock lock(mutex_);
    record_.status = now.status;
    record_.object = now.object;
    record_.nextBlock = now.nextBlock;
  }
  if (Clock::now() >= nextSave_) save();
  upkeep_.step();
}

ScrubStatus Scrubber::finish() {
  const MutexLock lock(mutex_);
  record_.status = withCorrupt(record_.status, std::exchange(added_, {}));
  record_.status.running = false;
  record_.status.finishedSeconds = nowSeconds();
  record_.status.objectsTotal = record_.status.objectsDone;
  return record_.status;
}

// A failure only costs the progress, and only if the server restarts.
void Scrubber::save() {
  const ScrubRecord record = snapshot();
  if (record == saved_) return;
  nextSave_ = Clock::now() + kSaveInterval;
  const int error = replaceFile(path_, encodeScrubRecord(record)) ? 0 : errno;
  if (error == 0)
    saved_ = record;
  else if (!saveFailed_)
    spdlog::warn("{}: cannot write {}: {}; a restart would lose the progress of the scrub",
                 ost_.name, path_, std::strerror(error));
  saveFailed_ = error != 0;
}

}  // namespace trainfs::oss
