#include "oss/store/chain_board.h"

#include <algorithm>
#include <utility>

namespace trainfs::oss {

namespace {

constexpr std::chrono::seconds kResyncStalledAfter{5};
// Unused bandwidth is saved up for this long.
constexpr std::chrono::milliseconds kResyncBurst{50};
constexpr size_t kNotedCorruptMax = 1024;

void retire(ChainEpoch& epoch) {
  epoch.ended = true;
  epoch.retired = true;
}

bool mayResign(const ChainEpoch& epoch) {
  if (!epoch.serves()) return epoch.getsChanges();
  const auto hasSameFragment = [&](const ChainMember& member) {
    return member.serves() && member.fragment == epoch.fragment;
  };
  return epoch.margin > 0 || std::ranges::count_if(epoch.row.members, hasSameFragment) > 1;
}

std::vector<ChainEpoch::Count> stillRunning(const ChainEpoch& epoch) {
  auto counts = epoch.earlier;
  counts.push_back(epoch.running);
  std::erase_if(counts, [](const auto& count) { return *count == 0; });
  return counts;
}

}  // namespace

ChainEpoch::ChainEpoch(ChainRow chain, uint32_t ost, std::vector<Count> earlier)
    : row(std::move(chain)),
      path(row.path()),
      serving(row.serving()),
      position(std::ranges::find(path, ost) - path.begin()),
      isFormer(row.find(ost) == nullptr && std::ranges::count(row.former, ost) > 0),
      fragment(row.find(ost) != nullptr ? row.find(ost)->fragment : 0),
      margin(row.margin()),
      activated(row.activated),
      earlier(std::move(earlier)) {}

bool ChainEpoch::isQuiet() const {
  return std::ranges::all_of(earlier, [](const Count& count) { return *count == 0; });
}

void ChainBoard::apply(uint32_t ost, const std::vector<ChainRow>& rows,
                       std::map<uint32_t, PeerAddress> peers) {
  {
    const std::scoped_lock lock(mutex_);
    peers_.clear();
    for (auto& peer : peers)
      peers_[peer.first] = std::make_shared<const PeerAddress>(std::move(peer.second));
    std::set<ChainId> listed;
    for (const auto& row : rows) {
      listed.insert(row.id);
      applyRow(ost, row);
    }
    // Only an MDT that was restored from an older copy forgets a chain. The replicas stay.
    for (auto& [id, entry] : chains_) {
      if (listed.contains(id)) continue;
      retire(*entry.epoch);
      entry = {.epoch = entry.epoch};
    }
  }
  onChange();
  onReport();
}

void ChainBoard::applyRow(uint32_t ost, const ChainRow& row) {
  Entry& entry = chains_[row.id];
  const ChainEpochPtr old = entry.epoch;
  if (!old || old->row.epoch != row.epoch || old->row.verifier != row.verifier ||
      old->path != row.path()) {
    if (old) retire(*old);
    const bool resigned = entry.resignedFrom.has_value();
    entry = {.epoch = std::make_shared<ChainEpoch>(
                 row, ost, old ? stillRunning(*old) : std::vector<ChainEpoch::Count>())};
    if (stopping_) retire(*entry.epoch);
    // MDT0 has moved on before it got the resignation.
    if (resigned && mayResign(*entry.epoch) && entry.epoch->serves() == old->serves())
      resignLocked(entry);
    ++version_;
  }
  if (row.activated) {
    entry.epoch->activated = true;
    entry.reports.erase({row.id, row.epoch, ChainReport::Kind::kActivate});
  }
  const ChainMember* self = row.find(ost);
  if (self != nullptr && self->mustResign && (mayResign(*entry.epoch) || diskFailed_))
    resignLocked(entry);
}

void ChainBoard::resignLocked(Entry& entry) {
  retire(*entry.epoch);
  if (!entry.resignedFrom) entry.resignedFrom = loansUntil_;
}

ChainBoard::Entry* ChainBoard::entryOf(const ChainEpoch& epoch) {
  const auto found = chains_.find(epoch.row.id);
  return found != chains_.end() && found->second.epoch.get() == &epoch ? &found->second : nullptr;
}

std::vector<ChainEpochPtr> ChainBoard::epochs() const {
  const std::scoped_lock lock(mutex_);
  std::vector<ChainEpochPtr> all;
  all.reserve(chains_.size());
  for (const auto& [id, entry] : chains_) all.push_back(entry.epoch);
  return all;
}

std::shared_ptr<const PeerAddress> ChainBoard::addressOf(uint32_t ost) const {
  const std::scoped_lock lock(mutex_);
  const auto found = peers_.find(ost);
  return found == peers_.end() ? nullptr : found->second;
}

void ChainBoard::report(ChainEpoch& epoch, ChainReport::Kind kind, uint32_t suspect) {
  using enum ChainReport::Kind;
  if (epoch.row.isGroup() && kind != kResynced) return;
  const bool ends = kind == kUnreachable || kind == kInterrupted;
  if (ends && !epoch.ended.exchange(true)) onChange();
  {
    const std::scoped_lock lock(mutex_);
    Entry* entry = entryOf(epoch);
    if (entry == nullptr || (kind == kActivate && epoch.activated)) return;
    if (!entry->reports.insert({epoch.row.id, epoch.row.epoch, kind, suspect}).second) return;
  }
  onReport();
}

bool ChainBoard::resign(ChainEpoch& epoch) {
  if (!mayResign(epoch)) return false;
  {
    const std::scoped_lock lock(mutex_);
    Entry* entry = entryOf(epoch);
    if (entry == nullptr || entry->resignedFrom) return true;
    resignLocked(*entry);
  }
  ++statistics.resignations;
  onChange();
  onReport();
  return true;
}

void ChainBoard::resignAll() {
  {
    const std::scoped_lock lock(mutex_);
    stopping_ = true;
    for (auto& [id, entry] : chains_) retire(*entry.epoch);
  }
  onChange();
}

std::vector<ChainReport> ChainBoard::reports() const {
  const auto now = std::chrono::steady_clock::now();
  const std::scoped_lock lock(mutex_);
  std::vector<ChainReport> all;
  for (const auto& [id, entry] : chains_) {
    if (!entry.resignedFrom)
      all.insert(all.end(), entry.reports.begin(), entry.reports.end());
    else if (now >= *entry.resignedFrom)
      all.push_back({id, entry.epoch->row.epoch, ChainReport::Kind::kResigned});
  }
  return all;
}

void ChainBoard::noteCorrupt(const ObjectId& object) {
  const std::scoped_lock lock(mutex_);
  if (corrupt_.size() < kNotedCorruptMax) corrupt_.push_back(object);
}

std::vector<ObjectId> ChainBoard::takeCorrupt() {
  const std::scoped_lock lock(mutex_);
  return std::exchange(corrupt_, {});
}

void ChainBoard::lendUntil(Instant end) {
  const std::scoped_lock lock(mutex_);
  loansUntil_ = std::max(loansUntil_, end);
}

ChainBoard::Instant ChainBoard::loansUntil() const {
  const std::scoped_lock lock(mutex_);
  return loansUntil_;
}

std::chrono::microseconds ChainBoard::pace(uint64_t bytes) {
  using std::chrono::microseconds;
  const auto now = std::chrono::steady_clock::now();
  const microseconds cost(bytes * 1'000'000 / std::max<uint64_t>(rebuildBytesPerSecond_, 1));
  const std::scoped_lock lock(mutex_);
  paidUntil_ = std::max(paidUntil_, now - kResyncBurst) + cost;
  return std::max(microseconds(0), std::chrono::duration_cast<microseconds>(paidUntil_ - now));
}

bool ChainBoard::hasMoreUrgentResync(const ChainEpoch& epoch, uint32_t workers) const {
  const auto now = std::chrono::steady_clock::now();
  const std::scoped_lock lock(mutex_);
  return std::ranges::any_of(chains_, [&](const auto& chain) {
    const ChainEpoch& other = *chain.second.epoch;
    return other.resyncs() && !other.ended && other.margin < epoch.margin &&
           other.workersResynced < workers && now - other.lastProgress.load() < kResyncStalledAfter;
  });
}

}  // namespace trainfs::oss
