#include "oss/store/object_index.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <future>
#include <iterator>
#include <random>
#include <stdexcept>
#include <utility>

#include "base/small_file.h"
#include "oss/store/index/index_changes.h"
#include "oss/store/index/index_file.h"
#include "oss/store/index/index_keys.h"
#include "oss/store/index/index_rebuild.h"
#include "process/lmdb_file.h"
#include "process/start_number.h"
#include "trainfs/base/codec.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

constexpr uint32_t kIndexVersion = 1;

uint64_t randomNumber() {
  std::random_device device;
  uint64_t number = (uint64_t{device()} << 32) | device();
  return number == 0 ? 1 : number;
}

}  // namespace

uint64_t bootOfMachine() {
  auto id = firstLineOf("/proc/sys/kernel/random/boot_id");
  // Without it every start counts as one after a power cut: too careful, never too trusting.
  return id.empty() ? randomNumber() : blockSum(id.data(), id.size());
}

int ObjectIndex::errnoOf(const auto& use) {
  try {
    use();
    return 0;
  } catch (const CorruptPage& page) {
    std::lock_guard lock(mutex_);
    if (std::exchange(damage_, page.what()) != page.what())
      spdlog::error("{}/data.mdb is corrupt: {}", directory_, damage_);
    isDamaged_ = true;
    return EIO;
  } catch (const LmdbError& error) {
    if (error.code == MDB_PANIC) giveUp();  // LMDB refuses all transactions until it is opened again
    if (error.code == MDB_MAP_FULL && !reportedFullMap_.exchange(true))
      spdlog::error(
          "object index {} has filled its {} MiB of address space, so writes fail with ENOSPC; "
          "restart the OSS to enlarge it, after raising any limit (ulimit -v, LimitAS)",
          directory_, mapBytes() / kMiB);
    if (error.code == MDB_MAP_FULL || error.code == ENOSPC) return ENOSPC;
    spdlog::error("object index {}: {}", directory_, error.what());
    return error.code > 0 ? error.code : EIO;
  }
}

ObjectIndex::ObjectIndex(const std::string& directory, const std::string& note, uint64_t boot,
                         bool olderCopy, uint64_t mapBytes)
    : directory_(directory), note_(note) {
  if (mkdir(directory.c_str(), 0700) != 0 && errno != EEXIST)
    throw std::runtime_error("cannot create " + directory + ": " + std::strerror(errno));
  if (auto wrong = checkLmdbLibrary(); !wrong.empty()) throw std::runtime_error(wrong);
  finishIndexRebuild(directory);
  // The files of a copy may be from different times.
  if (olderCopy) unlink((directory + "/" + PageChecksums::kFileName).c_str());
  if (auto damage = tryOpen(boot, olderCopy, mapBytes); !damage.empty()) {
    rebuildIndex(directory, damage, mapBytes);
    if (damage = tryOpen(boot, olderCopy, mapBytes); !damage.empty())
      throw std::runtime_error(directory + "/data.mdb is corrupt again after its rebuild: " +
                               damage + "; replace the disk");
  }
  writer_ = std::thread([this] { writeLoop(); });
}

std::string ObjectIndex::tryOpen(uint64_t boot, bool olderCopy, uint64_t mapBytes) {
  bool hasCurrentChecksums = false;
  {
    const IndexFile file(directory_);
    const bool isNew = file.isEmpty() && !readStartFile(directory_);
    if (!isNew && !file.damage().empty()) return file.damage();
    hasCurrentChecksums = file.hasCurrentChecksums();
  }
  const auto wrong = checkLmdbFile(directory_);
  if (wrong.starts_with(directory_ + "/data.mdb: truncated")) return "it is truncated";
  if (!wrong.empty()) throw std::runtime_error(wrong);
  try {
    database_ = std::make_shared<IndexDatabase>(directory_, mapBytes, hasCurrentChecksums);
    beginRun(boot, olderCopy);
    return "";
  } catch (const CorruptPage& page) {
    database_ = nullptr;
    starts_.clear();
    return page.what();
  } catch (const LmdbError& error) {
    throw std::runtime_error("object index " + directory_ + ": " + error.what());
  }
}

void ObjectIndex::beginRun(uint64_t boot, bool olderCopy) {
  IndexTransaction transaction(*database_);
  checkFormat(transaction);
  StoredRun run = loadRun(transaction);
  foundUnclean_ = run.serving;
  // After an orderly stop nothing was in memory only.
  bool inMemory = run.boot == boot && note_.read() == run.verifier;
  const auto applied = transaction.get(kLogKey);
  log_ = std::make_unique<MarkLog>(directory_ + "/marks",
                                   applied ? trainfs::Reader(*applied).get<uint64_t>() : 0);
  // A new verifier withdraws the promise of unsynced changes, and has the chains resync this OST.
  // The marks of a synced object can be only in a log with values, and never in its last record.
  bool lostMarks = run.serving && !log_->damage().empty();
  if (lostMarks)
    spdlog::warn("{}; unsynced writes count as lost, and the replicas will be resynced",
                 log_->damage());
  const bool isRebuilt = transaction.get(kLostRecordsKey).has_value();
  const bool mayHaveValues = run.serving && transaction.get(kLoggedValuesKey).has_value();
  hasLostRecords_ = isRebuilt || (mayHaveValues && log_->hasLostRecords() && !olderCopy);
  if (hasLostRecords_) transaction.put(kLostRecordsKey, "");
  bool kept = run.verifier != 0 && (!run.serving || inMemory) && !olderCopy && !lostMarks;
  verifier_ = kept ? run.verifier : randomNumber();
  transaction.put(kRunKey, encodeRun({boot, verifier_, true}));
  beginStarts(transaction);
  // A rebuilt index may not know which records it has taken over, and their objects may be gone.
  applyLog(transaction, /*withValues=*/!isRebuilt);
  lostUnsynced_ = !kept;
  transaction.commit();
  saveStarts();
  log_->setApplied();
  if (!log_->damage().empty()) log_->reset();  // if this fails, the first record tries again
  note_.write(verifier_);
}

void ObjectIndex::checkFormat(IndexTransaction& transaction) {
  const auto stored = transaction.get(kVersionKey);
  if (!stored) return transaction.put(kVersionKey, Writer().put(kIndexVersion).take());
  if (auto version = trainfs::Reader(*stored).get<uint32_t>(); version != kIndexVersion)
    throw std::runtime_error(
        fmt::format("object index {} has format version {}, but only {} is supported", directory_,
                    version, kIndexVersion));
}

// One that was offered and may have been accepted stays until that is known.
void ObjectIndex::beginStarts(IndexTransaction& transaction) {
  const auto saved = readStartFile(directory_).value_or(KnownStarts());
  for (const auto& [mdt, known] : loadStarts(transaction, saved, database_->lastTransaction())) {
    auto& start = starts_[mdt];
    start = {known, known.stored.accepted != known.stored.current};
    if (start.isLeftover) continue;
    start.stored.current = nextStartNumber(known.stored.accepted, randomNumber());
    transaction.put(startKey(mdt), encodeStart(start.stored));
  }
}

// A full disk must still be served. With a stale copy, the MDS refuses a rebuilt index.
void ObjectIndex::saveStarts() {
  std::unique_lock lock(mutex_);
  const KnownStarts starts(starts_.begin(), starts_.end());
  lock.unlock();
  if (!writeStartFile(directory_, starts))
    spdlog::warn("cannot write {}/starts: {}", directory_, std::strerror(errno));
}

StoredStart ObjectIndex::start(uint16_t mdt) {
  std::lock_guard lock(mutex_);
  return starts_.contains(mdt) ? starts_[mdt].stored : StoredStart{};
}

std::string ObjectIndex::damage() {
  std::lock_guard lock(mutex_);
  return damage_;
}

uint64_t ObjectIndex::mapBytes() const {
  return database_->mapBytes();
}

uint64_t ObjectIndex::resumedAt(uint16_t mdt) {
  std::lock_guard lock(mutex_);
  const uint64_t known = starts_.contains(mdt) ? starts_[mdt].resumedAt : 0;
  return known != 0 ? known : database_->lastTransaction();
}

// A new replica needs no commit until it settles. That erases its open marks on the other members,
// so the MDS must have heard of a commit before.
ObjectIndex::Progress ObjectIndex::reportProgress() {
  if (loggedSinceCommit_.exchange(false))
    change({.kind = IndexChange::Kind::kKeys,
            .putKeys = {{std::string(kVersionKey), Writer().put(kIndexVersion).take()}}},
           [](int) {});
  if (singleCopiesChanged_.exchange(false)) singleCopiesChangedAt_ = database_->lastTransaction();
  return {database_->lastTransaction(), singleCopiesChangedAt_};
}

void ObjectIndex::beginStart(uint16_t mdt, Done done) {
  if (start(mdt).current != 0) return done(0);
  storeNext(mdt, {.current = nextStartNumber(0, randomNumber())}, std::move(done));
}

void ObjectIndex::noteAccepted(uint16_t mdt, Done done) {
  StoredStart next;
  {
    std::lock_guard lock(mutex_);
    auto& start = starts_[mdt];
    auto accepted = start.stored.current;
    next = {accepted, start.isLeftover ? nextStartNumber(accepted, randomNumber()) : accepted};
  }
  storeNext(mdt, next, std::move(done));
}

void ObjectIndex::storeNext(uint16_t mdt, const StoredStart& next, Done done) {
  change({.kind = IndexChange::Kind::kStart, .start = next, .mdt = mdt},
         [this, mdt, next, done = std::move(done)](int error) {
           if (error == 0) {
             std::unique_lock lock(mutex_);
             starts_[mdt] = {{next, next.accepted == next.current ? 0 : starts_[mdt].resumedAt}};
             lock.unlock();
             saveStarts();
           }
           done(error);
         });
}

// Goes along with every commit until one succeeds: then no sync is answered well before it.
void ObjectIndex::disownUnsynced() {
  note_.remove();
  disown_ = true;
  change({.kind = IndexChange::Kind::kDisown}, [](int) {});
}

ObjectIndex::~ObjectIndex() {
  queue_.close();
  writer_.join();
}

void ObjectIndex::noteOrderlyStop() {
  change({.kind = IndexChange::Kind::kOrderlyStop}, [this](int error) {
    if (error == 0) note_.remove();
  });
}

void ObjectIndex::change(IndexChange change, Done done) {
  queue_.push(std::move(change), std::move(done));
}

Status ObjectIndex::changeAndWait(std::vector<IndexChange> changes) {
  std::vector<std::future<int>> outcomes;
  for (auto& each : changes) {
    const auto outcome = std::make_shared<std::promise<int>>();
    outcomes.push_back(outcome->get_future());
    change(std::move(each), [outcome](int error) { outcome->set_value(error); });
  }
  Status status = trainfs::Done{};
  for (auto& outcome : outcomes)
    if (const int error = outcome.get(); error != 0 && status) status = Errno(error);
  return status;
}

Result<uint64_t> ObjectIndex::acceptUnverified() {
  constexpr size_t kKeysPerStep = 1024;
  Reader reader(*this);
  uint64_t count = 0;
  for (std::string from;;) {
    const auto keys = reader.keys({}, from, kKeysPerStep);
    if (!keys) return keys.error();
    if (keys->empty()) return count;
    std::vector<IndexChange> changes;
    for (const auto& key : *keys) {
      if (key.size() != kObjectIdBytes) continue;
      // The repair of a fragment verifies its file with the checksums from encoding.
      if (const ObjectId object = objectOfIndexKey(key);
          !fragmentOf(object) && reader.isUnverified(object))
        changes.push_back({.kind = IndexChange::Kind::kMarkDirty, .object = object});
    }
    count += changes.size();
    if (auto status = changeAndWait(std::move(changes)); !status) return status.error();
    from = keys->back() + '\0';
  }
}

std::optional<std::string> ObjectIndex::scrub(const std::string& from, size_t bytes) {
  std::optional<std::string> next;
  errnoOf([&] { next = database_->scrub(from, bytes); });
  return next;
}

void ObjectIndex::writeLoop() {
  for (auto batch = queue_.take(); !batch.entries.empty(); batch = queue_.take())
    if (!batch.isForLog || !appendToLog(batch.entries)) write(std::move(batch.entries));
}

bool ObjectIndex::appendToLog(std::vector<Waiting>& batch) {
  MarkRecord record;
  for (const auto& [change, done] : batch) {
    std::ranges::copy(change.addKeys, std::back_inserter(record.keys));
    if (change.kind != IndexChange::Kind::kClean) continue;
    const auto first = change.chunks.find(0);
    record.values[indexKey(change.object)] = encodeRecord(
        {change.record, first == change.chunks.end() ? std::vector<uint64_t>() : first->second});
  }
  // The first values are committed, with the key that tells a later start what the log can lose.
  const std::string valuesKey(kLoggedValuesKey);
  if (!record.values.empty() && !Reader(*this).get(valuesKey).ok()) {
    batch.push_back({{.kind = IndexChange::Kind::kKeys, .addKeys = {valuesKey}}, [](int) {}});
    return false;
  }
  hasLoggedRecords_ |= !record.values.empty();
  if (!log_->append(std::move(record))) return false;
  loggedSinceCommit_ = true;
  for (auto& entry : batch) logged_.insert(entry.change.object);
  for (auto& entry : batch) entry.done(0);
  return true;
}

// Taking the log over rewrites pages for each chain, so most commits leave it alone. But a replay
// must not bring back an erased key. And the MDS recognizes an old copy of the index, but not one
// of the log, so synced objects leave the log with the next commit.
bool ObjectIndex::dependsOnLog(const IndexChange& change) const {
  return hasLoggedRecords_ || change.isOfNoObject() || logged_.contains(change.object) ||
         std::ranges::any_of(change.eraseKeys,
                             [&](auto& key) { return log_->find(key).has_value(); });
}

void ObjectIndex::applyLog(IndexTransaction& transaction, bool withValues) {
  auto last = log_->unapplied();
  if (!last) return;
  for (const auto& [key, value] : log_->allPending())
    if ((withValues || value.empty()) && !transaction.get(key)) transaction.put(key, value);
  transaction.put(kLogKey, Writer().put(*last).take());
}

// One that cannot be applied is answered alone; the others go on without it.
void ObjectIndex::write(std::vector<Waiting> batch) {
  while (!batch.empty()) {
    auto culprit = batch.end();
    const int error = errnoOf([&] {
      try {
        commit(batch, culprit);
      } catch (const LmdbError& failure) {
        const bool isFull = failure.code == MDB_MAP_FULL || failure.code == ENOSPC;
        if (!isFull || !database_->checkpoint()) throw;
        commit(batch, culprit);
      }
    });
    if (database_->isBroken()) giveUp();
    if (culprit == batch.end()) {
      for (auto& entry : batch) entry.done(error);
      break;
    }
    culprit->done(error);
    batch.erase(culprit);
  }
  errnoOf([&] { database_->checkpointIfDue(); });
}

void ObjectIndex::commit(std::vector<Waiting>& batch, std::vector<Waiting>::iterator& culprit) {
  culprit = batch.end();
  const uint64_t before = database_->lastTransaction();
  IndexTransaction transaction(*database_);
  bool disown = disown_;
  if (disown) applyChange(transaction, {.kind = IndexChange::Kind::kDisown});
  bool takesLog = log_->needsCommit() || std::ranges::any_of(batch, [&](const Waiting& entry) {
                    return dependsOnLog(entry.change);
                  });
  if (takesLog) applyLog(transaction, /*withValues=*/true);
  for (culprit = batch.begin(); culprit != batch.end(); ++culprit)
    applyChange(transaction, culprit->change);
  transaction.commit();
  ++commits_;
  if (database_->lastTransaction() != before) loggedSinceCommit_ = false;
  if (takesLog) {
    log_->setApplied();
    logged_.clear();
    hasLoggedRecords_ = false;
  }
  if (disown) disown_ = false;
}

Result<std::string> ObjectIndex::Reader::get(const std::string& key) {
  if (auto logged = index_.log_->find(key)) return *std::move(logged);
  std::optional<std::string> bytes;
  if (int error = index_.errnoOf([&] { bytes = index_.database_->snapshot().tree.get(key); }))
    return Errno(error);
  if (!bytes) return Errno(ENOENT);
  return *std::move(bytes);
}

Result<std::vector<std::string>> ObjectIndex::Reader::keys(const std::string& prefix,
                                                           const std::string& from, size_t most) {
  auto logged = index_.log_->pending(prefix, from, most);
  std::vector<std::string> found;
  const int error = index_.errnoOf([&] {
    index_.database_->snapshot().tree.scanKeys(from, prefix, [&](std::string_view key) {
      if (most > 0) found.emplace_back(key);
      return found.size() < most;
    });
  });
  if (error != 0) return Errno(error);
  if (logged.empty()) return found;
  std::vector<std::string> both;
  std::ranges::set_union(found, logged, std::back_inserter(both));
  both.resize(std::min(both.size(), most));
  return both;
}

Result<uint64_t> ObjectIndex::Reader::nextChunk(const ObjectId& object, uint64_t chunk) {
  auto found = keys(indexKey(object), indexKey(object, chunk), 1);
  if (!found) return found.error();
  if (found->empty()) return ~uint64_t{0};
  uint64_t next = 0;
  for (char byte : found->front().substr(kObjectIdBytes))
    next = next << 8 | static_cast<uint8_t>(byte);
  return next;
}

Result<ObjectIndex::Found> ObjectIndex::Reader::find(const ObjectId& object) {
  auto bytes = get(indexKey(object));
  if (!bytes) return bytes.error();
  if (auto stored = decodeRecord(*bytes)) return std::move(*stored);
  spdlog::error("object index {}: cannot decode the record of object {} (version {})",
                index_.directory_, objectIdHex(object),
                bytes->empty() ? 0 : static_cast<uint8_t>((*bytes)[0]));
  return Errno(EIO);
}

Result<std::vector<uint64_t>> ObjectIndex::Reader::sums(const ObjectId& object, uint64_t chunk) {
  auto bytes = get(indexKey(object, chunk));
  if (!bytes && bytes.error() == Errno(ENOENT)) return std::vector<uint64_t>{};
  if (!bytes) return bytes.error();
  if (auto sums = decodeSums(*bytes)) return std::move(*sums);
  spdlog::error("object index {}: cannot decode the checksums of object {}, chunk {}",
                index_.directory_, objectIdHex(object), chunk);
  return Errno(EIO);
}

}  // namespace trainfs::oss
