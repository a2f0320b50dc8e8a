#include "mds/replica/log/journal.h"

#include <kj/debug.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "mds/replica/log/generation.h"
#include "mds/replica/log/scratch_store.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"
#include "process/lmdb_pages.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

// A pin has the end of LMDB's meta page.
uint64_t unusedBytesOf(const Pin& pin) {
  LmdbMeta meta{};
  const size_t bytes = std::min(pin.meta().size(), sizeof meta);
  std::memcpy(reinterpret_cast<char*>(&meta) + (sizeof meta - bytes), pin.meta().data(), bytes);
  uint64_t pages = meta.lastPage;
  for (const auto& table : meta.tables)
    pages -= std::min(pages, table.branchPages + table.leafPages + table.overflowPages);
  return pages * meta.tables[0].pad;
}

}  // namespace

std::unique_ptr<Journal> Journal::open(const std::string& directory, const JournalOptions& options,
                                       const Member& self) {
  std::unique_ptr<Journal> journal(new Journal(directory, options));
  auto last = journal->file_.load();
  journal->openStore(last, self);
  journal->thread_ = std::thread([&j = *journal] { j.checkpointForever(); });
  return journal;
}

Journal::Journal(std::string directory, const JournalOptions& options)
    : directory_(std::move(directory)), options_(options), file_(directory_) {}

Journal::~Journal() {
  if (!thread_.joinable()) return;  // open() failed
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_one();
  thread_.join();
  auto failure = kj::runCatchingExceptions([&] { saveCheckpoint(true); });
  KJ_IF_MAYBE (exception, failure)
    spdlog::error("the final checkpoint of {} failed; the next start will recover from the log: {}",
                  directory_, exception->getDescription().cStr());
}

// No checkpoint: as mkfs has left it, with everything on disk.
void Journal::openStore(const std::optional<Checkpoint>& last, const Member& self) {
  auto options = options_.store;
  options.syncedCommits = false;
  if (last) options.meta = last->meta;
  store_ = LmdbStore::open(directory_, options);
  // ServedMdt sets the mark again, and reports a failure.
  store_->damage().onStop([this] {
    (void)kj::runCatchingExceptions(
        [&] { setReplicaMark(directory_, ReplicaMark::kDamaged, true); });
  });
  if (!store_->knowsMemory())
    spdlog::warn("cannot find out which pages of {} are in memory, so a slow disk can delay all "
                 "requests; allow the system call mincore", directory_);
  pin_ = store_->pin();  // before anything is written
  auto applied = appliedCount(pin_->view());
  REQUIRE_INTACT(last.has_value() || applied == 0, "the checkpoint of this metadata store is missing",
                 directory_ + "/checkpoint");
  REQUIRE_INTACT(!last || applied == last->appliedCount,
                 "the checkpoint belongs to another metadata store", directory_ + "/checkpoint",
                 last->appliedCount, applied);
  // What goes back to the store as it was made must find it whole, whatever is written into it now.
  if (!last) saveFile({.appliedCount = applied, .meta = pin_->meta()});
  upgradeFormat(*store_, self);
  SavedValuesOptions saving;
  saving.openScratch = [this] { return openScratchStore(directory_, options_.store.mapBytes); };
  buffered_ = std::make_unique<BufferedStore>(*store_, BufferedStore::kRoomBytesDefault, saving);
  snapshot_ = prefixOf(*store_->snapshot());
  auto logOptions = options_.log;
  logOptions.needsCut = [this] {
    REQUIRE_INTACT(!store_->damage().stopsReplica(), "a damaged store frees no segment of the log");
    askForCheckpoint();
  };
  logOptions.mayHaveLostEnd = [this](const std::string& where) {
    spdlog::warn("the end of the log is torn or damaged: {}", where);
    setReplicaMark(directory_, ReplicaMark::kIncomplete, true);
  };
  logOptions.retention.storeBytes = [this] { return store_->fileBytes(); };
  log_ = std::make_unique<SegmentLog>(directory_ + "/log", snapshot_.last.index, logOptions);
  REQUIRE_INTACT(last.has_value() || log_->lastIndex() <= snapshot_.last.index,
                 "the log exists, but its checkpoint is missing", directory_ + "/checkpoint");
  if (const uint64_t found = log_->lastFoundIndex(); found != 0 && found < snapshot_.last.index)
    logOptions.mayHaveLostEnd(directory_ + "/log, which ends before the checkpoint");
  const auto logged = log_->head(snapshot_.last.index);
  REQUIRE_INTACT(!logged || logged->term == snapshot_.last.term,
                 "the log is corrupt: it contradicts the store", directory_ + "/log");
  if (last) vote_ = last->vote;
  vote_.term = std::max(vote_.term, snapshot_.last.term);
  saveCheckpoint(false);
}

void Journal::append(uint64_t firstIndex, const std::vector<LogEntry>& entries) {
  log_->append(firstIndex, entries);
  log_->sync();
  bool grown;
  {
    std::lock_guard lock(mutex_);
    grown = store_->fileBytes() > bytesAtCheckpoint_ + options_.growthBytesMax;
  }
  if (grown) askForCheckpoint();
}

void Journal::saveVote(const Vote& vote) {
  std::lock_guard lock(saving_);
  vote_ = vote;
  saveFile(saved_);
}

// ---- checkpoints ----

void Journal::saveFile(Checkpoint checkpoint) {
  checkpoint.vote = vote_;
  file_.save(checkpoint);
  saved_ = std::move(checkpoint);
}

void Journal::checkpoint() {
  saveCheckpoint(false);
}

void Journal::saveCheckpoint(bool clean) {
  std::lock_guard lock(checkpointing_);
  if (store_->damage().stopsReplica()) return;
  clean &= buffered_->flush();  // what finds no room is applied from the log again
  auto pin = store_->pin();
  auto snapshot = prefixOf(pin->view());
  store_->checkpoint(*pin, [&] {
    std::lock_guard alsoLock(saving_);
    saveFile({.appliedCount = appliedCount(pin->view()), .clean = clean, .meta = pin->meta()});
    snapshot_ = snapshot;
  });
  const ReplicaGroup group{generationOfTerm(snapshot.last.term), snapshot.members};
  if (group != group_ && saveReplicaGroup(directory_, group)) group_ = group;
  unusedBytes_ = unusedBytesOf(*pin);
  unusedAtCount_ = appliedCount(pin->view());
  pin_ = std::move(pin);
  log_->cut(snapshot.last.index);
  std::lock_guard alsoLock(mutex_);
  bytesAtCheckpoint_ = store_->fileBytes();
}

LogPrefix Journal::lastCheckpoint() const {
  std::lock_guard lock(saving_);
  return snapshot_;
}

// The count is read first, so that the unused bytes are never older.
StoreFill Journal::fill() const {
  const uint64_t count = unusedAtCount_;
  return {.mapBytes = options_.store.mapBytes,
          .fileBytes = store_->fileBytes(),
          .unusedBytes = unusedBytes_,
          .appliedCount = count};
}

bool Journal::changed() {
  return !(prefixOf(*buffered_->snapshot()).last == lastCheckpoint().last);
}

void Journal::askForCheckpoint() {
  {
    std::lock_guard lock(mutex_);
    if (asked_) return;
    asked_ = true;
  }
  wake_.notify_one();
}

void Journal::checkpointForever() {
  for (;;) {
    bool asked = false;
    {
      std::unique_lock lock(mutex_);
      wake_.wait_for(lock, options_.checkpointInterval, [this] { return stopping_ || asked_; });
      if (stopping_) return;
      asked = std::exchange(asked_, false);
    }
    auto failure = kj::runCatchingExceptions([&] {
      if (asked || changed()) saveCheckpoint(false);
      log_->retained().trim();
    });
    if (store_->damage().stopsReplica()) return;
    KJ_IF_MAYBE (exception, failure) {
      // What the disk has lost it may not report a second time.
      spdlog::critical("a checkpoint of {} failed, stopping: {}", directory_,
                       exception->getDescription().cStr());
      std::abort();
    }
  }
}

}  // namespace trainfs::mds
