#include "mds/replica/log/generation.h"

#include <kj/debug.h>

#include <algorithm>
#include <string>
#include <vector>

#include "mds/replica/log/batch.h"
#include "mds/replica/log/journal.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/inode_numbers.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/trash/trash_repair.h"
#include "mds/state/ops/state_machine.h"
#include "process/start_number.h"

namespace trainfs::mds {
namespace {

constexpr int64_t kFirstSecond = 1'767'225'600;  // 2026-01-01
// Leaves out a million session IDs even if the clock is wrong.
constexpr uint64_t kGenerationStepMin = 16;
// More epochs than a chain has in the lost end of a log.
constexpr uint64_t kEpochStepMin = 1 << 20;

LogEntry readEntry(const Journal& journal, uint64_t index) {
  auto entry = journal.log().read(index);
  if (!entry) kj::throwFatalException(KJ_EXCEPTION(FAILED, "cannot read a log entry", index));
  return std::move(*entry);
}

uint64_t appliedIndex(Journal& journal) {
  return prefixOf(*journal.store().snapshot()).last.index;
}

// The clock orders generations that this copy has never heard of: it may be an old backup.
uint64_t nextGeneration(Journal& journal, Time now) {
  const auto view = journal.store().snapshot();
  const uint64_t nextSession = findNumber(*view, kNextSessionKey).value_or(0);
  const uint64_t bySessions = static_cast<uint32_t>(nextSession >> 16);
  const uint64_t byClock = std::max<int64_t>(now.seconds - kFirstSecond, 0);
  const uint64_t generation = std::max(
      {generationOfTerm(journal.vote().term) + 1, bySessions + kGenerationStepMin, byClock});
  KJ_REQUIRE(generation <= UINT32_MAX, "the clock of this machine is too far ahead; correct it");
  return generation;
}

void checkpointAll(Journal& journal) {
  journal.checkpoint();
  KJ_REQUIRE(journal.lastCheckpoint().last.index == appliedIndex(journal),
             "the metadata store is full; free space on its disk and run the command again");
}

// This replica cannot know which of its last entries were committed, so it keeps them all.
void applyWholeLog(Journal& journal) {
  for (auto index = appliedIndex(journal) + 1; index <= journal.log().lastIndex(); ++index) {
    if (journal.store().makeRoom() != Room::kPlenty) journal.checkpoint();
    applyEntry(journal.store(), readEntry(journal, index), index);
  }
  checkpointAll(journal);
}

void dropUntrustedTrash(Journal& journal) {
  if (!journal.store().snapshot()->hasAny(kKeptHoldersPrefix)) return;
  for (std::string from(kKeptHoldersPrefix); !from.empty();) {
    if (journal.store().makeRoom() != Room::kPlenty) journal.checkpoint();
    const auto txn = journal.store().begin();
    from = dropKeptClonesOfLiveFiles(*txn, from);
    txn->commit();
  }
}

// A member may have missed changes since, so no row can be trusted. A corrupt row stays as it is.
void invalidateChains(Txn& txn, uint64_t generation, SuspendChain suspend) {
  std::vector<ChainRow> rows;
  txn.forEach(kChainsPrefix, [&](std::string_view, std::string_view value) {
    if (auto row = decodeChainRow(value)) rows.push_back(std::move(*row));
  });
  for (auto& row : rows) {
    row.epoch = static_cast<uint32_t>(std::max(row.epoch + kEpochStepMin, generation));
    row.activated = false;
    txn.put(chainKey(row.id), encodeChainRow(suspend(row)));
  }
}

// Removes every reliance on what the lost end of the log may have changed. Returns the number of
// sessions.
size_t invalidatePeers(Txn& txn, uint64_t generation) {
  txn.put(kNextSessionKey, encodeNumber(firstSessionOf(mdtIndex(txn), generation).value));
  auto stale = sessions(txn);
  for (auto& session : stale) {
    session.lapsed = true;  // the leader evicts it without waiting for its lease
    txn.put(sessionKey(session.id), encodeSession(session));
  }
  for (auto& ost : osts(txn)) {
    ost.start = lowerBoundOfStart(ost.start);
    txn.put(ostKey(ost.index), encodeOst(ost));
  }
  return stale.size();
}

}  // namespace

Members latestMembers(Journal& journal) {
  auto prefix = prefixOf(*journal.store().snapshot());
  for (auto index = journal.log().lastIndex(); index > prefix.last.index; --index) {
    const auto head = journal.log().head(index);
    if (head && head->kind == LogEntry::Kind::kMembers)
      return decodeMembers(*readEntry(journal, index).bytes);
  }
  return std::move(prefix.members);
}

// The order makes each step safe against a crash. The term comes first: the replica then never
// rejoins its old group with entries that were not committed. The members come last: it cannot lead
// before the rest is durable.
NewGeneration startGeneration(Journal& journal, const Member& self, Time now,
                              SuspendChain suspend) {
  NewGeneration result{.generation = nextGeneration(journal, now),
                       .lastIndex = journal.log().lastIndex(),
                       .formerMembers = latestMembers(journal)};
  std::erase_if(result.formerMembers, [&](const Member& each) { return each.id == self.id; });
  const uint64_t term = firstTermOf(result.generation);
  journal.saveVote({.term = term});
  applyWholeLog(journal);

  // No command makes these changes. That is safe because every further replica copies the store.
  dropUntrustedTrash(journal);
  const uint64_t barrier = result.lastIndex + 1;
  journal.append(barrier, {{.term = term, .kind = LogEntry::Kind::kBarrier}});
  {
    const auto txn = journal.store().begin();
    result.lastMutation = lastCommandTime(*txn);
    result.sessions = invalidatePeers(*txn, result.generation);
    skipLostNumbers(*txn, now);
    invalidateChains(*txn, result.generation, suspend);
    setPosition(*txn, {barrier, term});
    txn->commit();
  }
  checkpointAll(journal);

  const LogEntry members{.term = term,
                         .kind = LogEntry::Kind::kMembers,
                         .bytes = std::make_shared<std::string>(encodeMembers({self}))};
  journal.append(barrier + 1, {members});
  applyEntry(journal.store(), members, barrier + 1);
  checkpointAll(journal);
  return result;
}

}  // namespace trainfs::mds
