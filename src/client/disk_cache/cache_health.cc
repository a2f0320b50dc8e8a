// How DiskCache opens its directory, keeps it in order, and does without it while the disk fails.
#include <algorithm>
#include <cstring>
#include <future>
#include <utility>

#include "client/disk_cache/disk_cache.h"
#include "trainfs/base/logging.h"

namespace trainfs::client {

namespace {

constexpr std::chrono::seconds kOpenTimeout{2};  // after the wait for the lock
// Below the timeout of the upkeep queue. After it the cache is suspended, and keeps trying.
constexpr std::chrono::seconds kPredecessorTimeout{50};
constexpr std::chrono::seconds kStopTimeout{2};  // for each queue
constexpr std::chrono::seconds kRetryDelay{10};
constexpr std::chrono::seconds kTickInterval{1};
// Upkeep takes at most half of one thread's time.
constexpr std::chrono::milliseconds kUpkeepSlice{100};
constexpr uint64_t kIoErrorsPerTickMax = 16;

}  // namespace

std::string DiskCache::start() {
  if (options_.isInherited) {
    open(kPredecessorTimeout, nullptr);
    return {};
  }
  const auto opened = std::make_shared<std::promise<std::string>>();
  auto result = opened->get_future();
  open(options_.lockTimeout, [opened](std::string wrong) { opened->set_value(std::move(wrong)); });
  if (result.wait_for(options_.lockTimeout + kOpenTimeout) == std::future_status::ready)
    return result.get();
  spdlog::warn("the disk cache in {} is slow to open; mounting without waiting for it",
               options_.directory);
  return {};
}

void DiskCache::stop() {
  StorePtr store;
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(stopped_, true)) return;
    store = std::exchange(store_, nullptr);
    trouble_ = "the mount is ending";
  }
  readers_.stop(kStopTimeout);
  writers_.stop(kStopTimeout);
  if (store) upkeep_.submit([store = std::move(store)] { (void)store->save(true); }, [](End) {});
  upkeep_.stop(kStopTimeout);
}

DiskCache::StorePtr DiskCache::usableStore() const {
  const auto lock = mutex_.share();
  return trouble_.empty() ? store_ : nullptr;
}

bool DiskCache::isAwaitingPredecessor() const {
  const std::lock_guard lock(mutex_);
  return options_.isInherited && !store_ && !warned_ && !stopped_;
}

DiskCache::Figures DiskCache::figures() const {
  const std::lock_guard lock(mutex_);
  Figures figures{.directory = options_.directory, .trouble = trouble_};
  if (!store_) return figures;
  figures.capacityBytes = store_->capacityBytes();
  figures.limitBytes = store_->shards().limitBytes();
  figures.used = store_->shards().total();
  figures.clock = store_->reuse().now();
  return figures;
}

bool DiskCache::hasFinished(End end) {
  if (end == End::kLate) {
    ++counters_->timeouts;
    suspend("the disk did not respond in time");
  }
  return end == End::kDone;
}

void DiskCache::suspend(const std::string& trouble) {
  const std::lock_guard lock(mutex_);
  if (stopped_) return;
  trouble_ = trouble;
  retryAt_ = std::chrono::steady_clock::now() + kRetryDelay;
  if (!std::exchange(warned_, true))
    spdlog::warn(
        "the disk cache in {} is suspended: {}; reading from the OSTs until it works again",
        options_.directory, trouble);
}

void DiskCache::resume(StorePtr store) {
  const std::lock_guard lock(mutex_);
  if (stopped_) return;
  store_ = std::move(store);
  trouble_.clear();
  knownIoErrors_ = counters_->ioErrors;
  if (std::exchange(warned_, false))
    spdlog::info("the disk cache in {} is in use again", options_.directory);
}

// `done` gets what is wrong with the options. Exactly one of open(), maintain() and tick() is
// pending at any time.
void DiskCache::open(std::chrono::milliseconds lockTimeout, std::function<void(std::string)> done) {
  struct Opening {
    StorePtr store;
    disk::OpenFailure failure;
  };
  const auto opening = std::make_shared<Opening>();
  auto options = options_;
  options.lockTimeout = lockTimeout;
  auto work = [opening, options, counters = counters_] {
    auto opened = disk::CacheDirectory::open(options);
    if (auto* directory = std::get_if<disk::CacheDirectory>(&opened))
      opening->store = std::make_shared<disk::EntryStore>(std::move(*directory), counters);
    else
      opening->failure = std::get<disk::OpenFailure>(opened);
  };
  upkeep_.submit(std::move(work), [this, opening, done = std::move(done)](End how) {
    std::string wrong;
    if (how != End::kDone) {
      suspend("the disk did not respond in time");
    } else if (opening->store) {
      resume(opening->store);
    } else if (opening->failure.isDiskFault || !done ||
               (opening->failure.isLocked && options_.mayBeLocked)) {
      suspend(opening->failure.reason);
    } else {
      wrong = opening->failure.reason;
    }
    tickAfter(wrong.empty() ? std::chrono::seconds(0) : kRetryDelay);
    if (done) done(wrong);
  });
}

void DiskCache::tickAfter(std::chrono::milliseconds delay) {
  alarms_.after(delay, [this] { tick(); });
}

void DiskCache::tick() {
  std::unique_lock lock(mutex_);
  if (stopped_) return;
  const auto store = store_;
  const bool suspended = !trouble_.empty();
  const bool waits = suspended && std::chrono::steady_clock::now() < retryAt_;
  const uint64_t ioErrors = counters_->ioErrors;
  const bool fails = ioErrors - std::exchange(knownIoErrors_, ioErrors) >= kIoErrorsPerTickMax;
  // Each line says that the count has at least doubled.
  if (const uint64_t corrupt = counters_->checksumErrors; corrupt > 2 * knownChecksumErrors_) {
    knownChecksumErrors_ = corrupt;
    spdlog::warn(
        "checksum mismatches in the disk cache in {}: {} so far; the data was read from the OSTs. "
        "Unless this node has crashed since it cached the data, check the disk",
        options_.directory, corrupt);
  }
  lock.unlock();
  if (fails) suspend("the disk returns I/O errors");
  if (waits || fails) return tickAfter(kTickInterval);
  if (!store) return open({}, nullptr);
  maintain(store, suspended);
}

// A suspended cache must first show that it can write and sync its state.
void DiskCache::maintain(const StorePtr& store, bool probing) {
  const auto result = std::make_shared<Result<bool>>(false);
  auto work = [store, probing, result] {
    const auto saved = probing ? store->save(false) : Status(Done{});
    *result = saved ? store->maintain(kUpkeepSlice) : saved.error();
  };
  upkeep_.submit(std::move(work), [this, store, probing, result](End how) {
    if (!hasFinished(how)) return tickAfter(kTickInterval);
    if (*result) {
      if (probing) resume(store);
      return tickAfter(**result ? kUpkeepSlice : kTickInterval);
    }
    const int error = result->error().code();
    suspend(error == ESTALE || error == ENOENT ? "its directory was removed"
                                               : std::strerror(error));
    std::unique_lock lock(mutex_);
    store_.reset();  // the next attempt opens the directory again
    lock.unlock();
    tickAfter(kTickInterval);
  });
}

}  // namespace trainfs::client
