#include "oss/control/leftovers.h"

#include <condition_variable>
#include <filesystem>
#include <mutex>

#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

namespace fs = std::filesystem;

void rest(const std::stop_token& stop, std::chrono::steady_clock::duration length) {
  std::mutex mutex;
  std::condition_variable_any asked;
  std::unique_lock lock(mutex);
  asked.wait_for(lock, stop, length, [] { return false; });
}

}  // namespace

Leftovers::Leftovers(Ost& ost, Workers workers)
    : ost_(ost), workers_(workers), thread_([this](const std::stop_token& stop) {
        try {
          run(stop);
        } catch (const std::exception& exception) {
          spdlog::error("{}: cannot scan for dirty objects: {}", ost_.name, exception.what());
        }
      }) {}

// Calls `act` for each object that the index does not call clean. Returns how many objects and
// directories could not be looked at.
uint64_t Leftovers::forEach(const std::stop_token& stop,
                            const std::function<void(const ObjectId&)>& act) {
  ObjectIndex::Reader reader(*ost_.index);
  uint64_t failures = 0;
  std::error_code error;
  fs::recursive_directory_iterator at(ost_.directory + "/objects", error), end;
  while (!error && at != end && !stop.stop_requested()) {
    if (at.depth() == 2) {
      at.disable_recursion_pending();
      if (auto object = parseObjectIdHex(at->path().filename().string())) {
        auto found = reader.find(*object);
        bool dirty = found ? found->record.dirty : found.error() == Errno(ENOENT);
        if (dirty) act(*object);
        if (!found && !dirty) ++failures;  // logged by the reader
      }
    }
    at.increment(error);
  }
  if (error && error != std::errc::no_such_file_or_directory) {
    spdlog::error("{}: cannot scan {}/objects: {}", ost_.name, ost_.directory, error.message());
    ++failures;
  }
  return failures;
}

bool Leftovers::clean(const std::stop_token& stop, const ObjectId& object) {
  const auto status = workers_[workerOf(object, workers_.size())]->call<Status>(
      stop, [object, index = ost_.target.index](DataWorker& worker) {
        return worker.store(*worker.findOst(index)).cleaner().cleanLeftover(object);
      });
  return status && status->ok();
}

void Leftovers::run(const std::stop_token& stop) {
  using Clock = std::chrono::steady_clock;
  forEach(stop, [&](const ObjectId&) { ++ost_.leftovers; });
  spdlog::info("{}: unclean shutdown detected; recovering {} dirty objects", ost_.name,
               ost_.leftovers.load());
  uint64_t cleaned = 0, failures = 0;
  failures += forEach(stop, [&](const ObjectId& object) {
    auto begun = Clock::now();
    bool isClean = clean(stop, object);
    ++(isClean ? cleaned : failures);
    if (isClean && ost_.leftovers > 0) --ost_.leftovers;  // new ones were not counted
    rest(stop, std::min<Clock::duration>(Clock::now() - begun, kRestMax));
  });
  if (stop.stop_requested()) return;
  ost_.leftovers = failures;
  if (failures == 0) ost_.unclean = false;
  spdlog::log(failures == 0 ? spdlog::level::info : spdlog::level::err,
              "{}: recovered {} dirty objects after an unclean shutdown, {} failed", ost_.name,
              cleaned, failures);
}

}  // namespace trainfs::oss
