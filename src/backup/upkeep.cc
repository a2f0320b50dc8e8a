#include "backup/upkeep.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <thread>

#include "backup/local_repository.h"

namespace trainfs::tfs {
namespace {

using NoteKind = DestinationNotes::Kind;

std::vector<backup::BackupClass> classesStoredAt(const backup::Policy& policy,
                                                 const Repository& repository) {
  auto classes = policy.classes;
  classes.push_back(policy.checkpoint);
  std::erase_if(classes, [&](const backup::BackupClass& of) {
    return std::ranges::count(of.destinations, repository.name()) == 0;
  });
  return classes;
}

// They have to fit on a command line.
std::vector<std::string> firstExpiredOf(const backup::ExpiryPlan& plan) {
  constexpr size_t kExpiredPerRunMax = 4096;
  auto ids = plan.expired;
  ids.resize(std::min(ids.size(), kExpiredPerRunMax));
  return ids;
}

// Only about those that are gone.
void dropNotesAbout(const Repository& repository, const DestinationNotes& notes,
                    const std::vector<std::string>& ids) {
  if (ids.empty()) return;
  for (const auto kind : {NoteKind::kAdopted, NoteKind::kReleased, NoteKind::kBeforeJump}) {
    const auto noted = notes.all(kind);
    for (const auto& id : ids)
      if (noted.contains(id) && repository.withId(id) == nullptr) notes.remove(kind, id);
  }
}

// The caller has the exclusive lock. Only whole packs can go without free space.
bool pruneWithoutSpace(Repository& repository, const DestinationNotes& notes,
                       const std::vector<std::string>& ids) {
  const auto& at = repository.destination();
  if (!at.isS3()) {
    freeSpaceReserve(at.repository);
    removeAbandonedUploads(at.repository);
    repository.removeWithoutLock(ids);
  }
  const bool isDone = repository.remove(at.isS3() ? ids : std::vector<std::string>(),
                                        Repository::Prune::kWholePacks);
  dropNotesAbout(repository, notes, ids);
  if (!at.isS3()) fillSpaceReserve(at.repository);
  return isDone;
}

}  // namespace

backup::ExpiryPlan planExpiryAt(const backup::Policy& policy, const Repository& repository,
                                const DestinationNotes* notes,
                                const std::vector<backup::JobStatus>& statuses, int64_t now) {
  backup::ExpiryFacts facts{.fileSystem = repository.fileSystem(), .now = now};
  std::ranges::copy_if(statuses, std::back_inserter(facts.jobs),
                       [&](const auto& job) { return job.destination == repository.name(); });
  facts.adopted = backup::ownUntagged(repository.backups(), facts.jobs);
  if (notes != nullptr) {
    facts.adopted.merge(notes->all(NoteKind::kAdopted));
    facts.released = notes->all(NoteKind::kReleased);
    facts.beforeJump = notes->all(NoteKind::kBeforeJump);
  }
  return backup::planExpiry(repository.backups(), classesStoredAt(policy, repository), facts);
}

std::vector<std::string> heldBackupsOf(const Repository& repository, const backup::ExpiryPlan& plan,
                                       const std::string& className) {
  std::vector<std::string> ids;
  for (const auto& each : repository.backups())
    if (each.className == className && plan.held.contains(each.id) &&
        !plan.foreign.contains(each.id))
      ids.push_back(each.id);
  return ids;
}

backup::JobStatus withExpiryCounts(backup::JobStatus job, const Repository& repository,
                                   const backup::ExpiryPlan& plan) {
  job.held = heldBackupsOf(repository, plan, job.className).size();
  job.foreign = std::ranges::count_if(repository.backups(), [&](const StoredBackup& each) {
    return each.className == job.className && plan.foreign.contains(each.id);
  });
  return job;
}

void noteStatusEvidence(const Repository& repository, const DestinationNotes& notes,
                        const backup::BackupClass& of, const backup::JobStatus& job, int64_t now) {
  notes.add(NoteKind::kAdopted, backup::ownUntagged(repository.backups(), {job}));
  const auto adopted = notes.all(NoteKind::kAdopted);
  const StoredBackup* newest = nullptr;
  const StoredBackup* lastGood = nullptr;
  for (const auto& each : repository.backups()) {
    if (each.className != of.name ||
        (each.fileSystem != repository.fileSystem() && !adopted.contains(each.id)))
      continue;
    newest = &each;
    if (!each.isPartial) lastGood = &each;
  }
  if (newest == nullptr || job.good == 0) return;
  const auto good = static_cast<int64_t>(job.good);
  // Partial runs leave `good` behind, and unchanged ones the newest backup.
  const int64_t lastRun = newest->isPartial ? newest->seconds : good;
  if (backup::isClockJump(of, lastRun, now))
    notes.add(NoteKind::kBeforeJump, {(lastGood != nullptr ? lastGood : newest)->id});
}

bool takeTurnForExpiry(const Repository& repository, const DestinationNotes& notes,
                       const backup::ExpiryPlan& plan, const backup::BackupClass& of, int64_t now,
                       const Warn& warn) {
  if (const auto& at = repository.destination(); !at.isS3()) fillSpaceReserve(at.repository);
  if (plan.expired.empty() && !notes.has(NoteKind::kPrune)) {
    notes.remove(NoteKind::kPutOff);
    return false;
  }
  const int64_t delay = now - notes.secondsOf(NoteKind::kPutOff).value_or(now);
  const std::chrono::seconds patience(backup::expiryPatienceSeconds(of, delay));
  const auto deadline = std::chrono::steady_clock::now() + patience;
  for (bool isFirst = true;; isFirst = false) {
    const bool isLocked = notes.tryLockExclusively();
    if ((!isLocked && std::chrono::steady_clock::now() >= deadline) || notes.hasReaders()) break;
    if (isLocked) return true;
    if (isFirst)
      warn(repository.name() + ": expiry is overdue; waiting up to " +
           std::to_string(patience.count()) + " s for the other backups");
    std::this_thread::sleep_for(std::chrono::seconds(1));
    if (!notes.has(NoteKind::kPutOff)) return false;  // another run has done it
  }
  notes.unlock();
  notes.add(NoteKind::kPutOff, {""});
  return false;
}

void removeExpiredBackups(const backup::Policy& policy, Repository& repository,
                          const DestinationNotes& notes, const backup::ExpiryPlan& plan) {
  const auto& at = repository.destination();
  const auto ids = firstExpiredOf(plan);
  const bool prunes =
      std::ranges::none_of(classesStoredAt(policy, repository),
                           [&](const auto& of) { return notes.has(NoteKind::kAttempt, of.name); });
  notes.add(NoteKind::kPrune, {""});
  try {
    const bool isDone =
        repository.remove(ids, prunes ? Repository::Prune::kAndRepack : Repository::Prune::kNo);
    dropNotesAbout(repository, notes, ids);
    if (!isDone) {
      notes.add(NoteKind::kPutOff, {""});
      repository.requireAllRemoved();
      return;
    }
  } catch (const Failure&) {
    dropNotesAbout(repository, notes, ids);
    if (!repository.isFull()) {
      repository.requireAllRemoved();  // A backup that stays without its data also fails the prune.
      throw;
    }
    if (pruneWithoutSpace(repository, notes, ids)) notes.remove(NoteKind::kPutOff);
    repository.requireAllRemoved();
    return;
  }
  notes.remove(NoteKind::kPutOff);
  if (prunes && !at.isS3()) removeAbandonedUploads(at.repository);
  repository.requireAllRemoved();
  if (!prunes) return;
  notes.remove(NoteKind::kPrune);
}

void warnOfOverdueExpiry(const Repository& repository, const DestinationNotes& notes, int64_t now,
                         const Warn& warn) {
  const int64_t delay = now - notes.secondsOf(NoteKind::kPutOff).value_or(now);
  if (delay < backup::kExpiryDelaySecondsMax) return;
  warn(repository.name() + ": nothing has expired for " + std::to_string(delay / 3600) +
       " hours, because the destination was in use; let the running backups, restores and " +
       "checks end, and then run `tfs backup run`");
}

bool freeDestinationSpace(Repository& repository, const DestinationNotes& notes,
                          const backup::ExpiryPlan& plan) {
  // The runs of other classes are about to fail too.
  const auto deadline = std::chrono::steady_clock::now() +
                        std::chrono::seconds(repository.destination().timeoutSeconds);
  while (!notes.tryLockExclusively()) {
    if (std::chrono::steady_clock::now() >= deadline)
      throw Failure(EBUSY, "cannot free space at " + repository.name() +
                               " before the running backups, restores and proofs end");
    std::this_thread::sleep_for(std::chrono::seconds(1));
  }
  if (!plan.expired.empty()) notes.add(NoteKind::kPrune, {""});
  if (!pruneWithoutSpace(repository, notes, firstExpiredOf(plan))) return false;
  if (!notes.has(NoteKind::kPrune)) return true;
  try {
    if (repository.remove({}, Repository::Prune::kAndRepack)) notes.remove(NoteKind::kPrune);
  } catch (const Failure&) {
    if (!repository.isFull()) throw;
    pruneWithoutSpace(repository, notes, {});  // removes the packs of the failed attempt
  }
  return true;
}

}  // namespace trainfs::tfs
