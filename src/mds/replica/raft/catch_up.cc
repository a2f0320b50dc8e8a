#include "mds/replica/raft/catch_up.h"

#include <algorithm>
#include <utility>

#include "trainfs/base/logging.h"
#include "trainfs/types.h"

namespace trainfs::mds {
namespace {

// Of one message. A follower applies this many entries before it logs the next message, so it does
// not collect a backlog in memory.
constexpr size_t kFeedEntriesMax = 256;
constexpr size_t kFeedBytesMax = 4 * kMiB;
constexpr std::chrono::seconds kFeedRepeatDelay{1};

// A copier without progress is stalled, and then no longer slows the writers down.
constexpr std::chrono::seconds kCopierStall{1}, kCopierTimeout{60};
constexpr double kCopierCreditBytesMax = 4 * kMiB;
// Of the bytes that a copier gets, this share may be logged.
constexpr double kLoggedShareMin = 1.0 / 1024, kLoggedShareMax = 0.5;

// Writers are slowed down from half of the limit on. A quarter is for the rest of the copy, and a
// quarter for a stall, such as the copier's restart on the new store.
bool isRetentionTight(const Retention& retention) {
  return retention.bytes >= retention.limitBytes / 2;
}

// The log's own segments add a little to any limit.
double retentionQuarter(const Retention& retention) {
  return static_cast<double>(std::max<uint64_t>(retention.limitBytes, 16 * kMiB)) / 4;
}

}  // namespace

// ---- retention ----

void CatchUp::follow(uint64_t keepFrom) {
  keepFrom_ = keepFrom != 0 ? keepFrom : consensus_.committedIndex();
  storage_.keepLogFrom(keepFrom_);
}

bool CatchUp::canContinueFrom(uint64_t index) const {
  return index + 1 >= storage_.firstIndex() && consensus_.termOf(index) != 0;
}

// A replica's last entry is retained too, because the leader needs its term.
void CatchUp::updateRetention() {
  const auto followers = consensus_.followerIds();
  for (auto& [id, copier] : copiers_) copier.has = std::max(copier.has, consensus_.matchIndex(id));
  std::erase_if(copiers_, [&](const auto& entry) {
    const auto& [id, copier] = entry;
    const bool hasCaughtUp =
        consensus_.matchIndex(id) == copier.has && !isOnDiskOnly(copier.has + 1);
    return hasCaughtUp || std::ranges::count(followers, id) == 0 || !canContinueFrom(copier.has);
  });
  // The followers can commit an entry before this replica has it on disk.
  uint64_t wanted = std::min(consensus_.committedIndex(), hooks_.tailFirst() - 1);
  for (const ReplicaId id : followers) {
    const uint64_t match = consensus_.matchIndex(id);
    if (const auto copier = copiers_.find(id); copier != copiers_.end())
      wanted = std::min(wanted, copier->second.has);
    else if (match == 0)  // it has not replied to this leader
      wanted = std::min(wanted, keepFrom_);
    else if (canContinueFrom(match))
      wanted = std::min(wanted, match);
  }
  keepFrom_ = wanted;
  storage_.keepLogFrom(followers.empty() ? UINT64_MAX : wanted);
}

// ---- old entries ----

bool CatchUp::isOnDiskOnly(uint64_t index) const {
  return index < hooks_.tailFirst() && index < storage_.firstCachedIndex();
}

bool CatchUp::needsFeed(ReplicaId replica) const {
  const uint64_t match = consensus_.matchIndex(replica);
  return match != 0 && isOnDiskOnly(match + 1) && consensus_.termOf(match) != 0;
}

// libraft counts entries as sent when it asks for them. A heartbeat at its position would be
// rejected while feed() is still on the way there.
void CatchUp::withoutDiskReads(Consensus::Message& message) const {
  if (message.firstIndex == 0) return;
  if (needsFeed(message.to)) {
    message.head = consensus_.appendHead(consensus_.matchIndex(message.to), 0);
    message.entries = 0;
  } else if (message.entries != 0 && isOnDiskOnly(message.firstIndex)) {
    message.head = withFewerEntries(message.head, 0);
    message.entries = 0;
  }
}

kj::Promise<void> CatchUp::feed(ReplicaId replica) {
  if (!needsFeed(replica)) return kj::READY_NOW;
  const Members members = consensus_.members();
  const auto member = std::ranges::find(members, replica, &Member::id);
  if (member == members.end()) return kj::READY_NOW;
  const Member& to = *member;
  const uint64_t term = consensus_.vote().term, match = consensus_.matchIndex(to.id);
  Feed& state = feeds_[to.id];
  const bool isInFlight =
      state.term == term && match < state.sentTo && hooks_.now() < state.sentAt + kFeedRepeatDelay;
  if (state.isReading || isInFlight) return kj::READY_NOW;
  state.isReading = true;
  const size_t count = std::min<uint64_t>(kFeedEntriesMax, hooks_.tailFirst() - match - 1);
  return storage_.readRange(match + 1, count, kFeedBytesMax)
      .then([this, to, term, match](std::vector<LogEntry> entries) {
        feeds_[to.id].isReading = false;
        if (consensus_.isLeader() && consensus_.vote().term == term &&
            consensus_.termOf(match) != 0)
          sendRead(to, match, std::move(entries));
      });
}

void CatchUp::sendRead(const Member& to, uint64_t after, std::vector<LogEntry> entries) {
  // Index and term identify an entry.
  size_t valid = 0, bytes = 0;
  for (; valid < entries.size() && entries[valid].term == consensus_.termOf(after + 1 + valid);
       ++valid)
    bytes += entries[valid].bytes != nullptr ? entries[valid].bytes->size() : 0;
  entries.resize(valid);
  Feed& state = feeds_[to.id];
  const uint64_t term = consensus_.vote().term;
  if (state.term != term || after >= state.sentTo)
    credit(to.id, kLoggedShareMax * static_cast<double>(bytes));
  state = {.term = term, .sentTo = after + std::max<size_t>(valid, 1), .sentAt = hooks_.now()};
  if (valid != 0) return hooks_.send(to, consensus_.appendHead(after, valid), std::move(entries));
  spdlog::warn(
      "log entry {} is no longer retained or cannot be read; the replica at {} needs a "
      "full copy",
      after + 1, to.address);
  hooks_.compact();
  consensus_.forgetBefore(std::max(after + 2, storage_.firstIndex()));
}

// ---- slowing writers down ----

void CatchUp::copying(ReplicaId replica, uint64_t from, uint64_t bytes) {
  copiers_[replica].has = from;
  const Retention retention = storage_.retention(from);
  const double share = retentionQuarter(retention) / static_cast<double>(retention.storeBytes + 1);
  credit(replica, std::clamp(share, kLoggedShareMin, kLoggedShareMax) * static_cast<double>(bytes));
  if (consensus_.isLeader()) updateRetention();
}

void CatchUp::credit(ReplicaId replica, double bytes) {
  const auto found = copiers_.find(replica);
  if (found == copiers_.end()) return;
  Copier& copier = found->second;
  copier.creditBytes = std::min(copier.creditBytes + bytes, kCopierCreditBytesMax);
  copier.progressedAt = hooks_.now();
  copier.creditedAt = copier.progressedAt + kCopierStall;
}

size_t CatchUp::allowedBytes() {
  size_t allowed = SIZE_MAX;
  const auto now = hooks_.now();
  for (auto& [id, copier] : copiers_) {
    const Retention retention = storage_.retention(copier.has);
    if (!isRetentionTight(retention) || now > copier.progressedAt + kCopierTimeout) {
      copier.creditBytes = std::max(copier.creditBytes, 0.0);
      continue;
    }
    if (now > copier.creditedAt) {
      const std::chrono::duration<double> stalled = now - std::exchange(copier.creditedAt, now);
      copier.creditBytes += retentionQuarter(retention) * (stalled / kCopierTimeout);
    }
    allowed = std::min(allowed, static_cast<size_t>(std::max(copier.creditBytes, 0.0)));
  }
  return allowed;
}

void CatchUp::logged(size_t bytes) {
  for (auto& [id, copier] : copiers_) copier.creditBytes -= static_cast<double>(bytes);
}

}  // namespace trainfs::mds
