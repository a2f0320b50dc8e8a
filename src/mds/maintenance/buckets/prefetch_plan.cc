#include "mds/maintenance/buckets/prefetch_plan.h"

#include <dirent.h>

#include <algorithm>

#include "mds/state/model/seals.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/inodes.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::mds {
namespace {

// Scopes that one call looks at while their buckets have no room.
constexpr size_t kPrefetchTurnsTriedMax = 64;

bool suitsPrefetch(const View& view, InodeId inode, const PrefetchWalk& walk) {
  const auto file = findIntactInode(view, inode);
  if (!file || !file->isRegular() || file->attributes.sizeBytes > kPrefetchedBytesMax ||
      isSealed(file->attributes) != walk.sealed || !isReleased(*file))
    return false;
  const auto record = findOrigin(view, inode);
  return record && record->origin.bucket == walk.bucket;
}

}  // namespace

PrefetchStep advancePrefetch(const View& view, PrefetchWalk walk, size_t filesMax) {
  PrefetchStep step;
  const auto isFull = [&] {
    return step.files.size() >= filesMax || step.entries >= PrefetchWalk::kEntriesPerStep;
  };
  while (!walk.levels.empty() && !isFull()) {
    const bool wantsFiles = walk.levels.size() > walk.depth;
    auto& level = walk.levels.back();
    const auto prefix = directoryPrefix(level.directory);
    std::string next;
    InodeId below;
    view.scan(std::max(level.from, prefix), prefix, [&](auto key, auto value) {
      if (isFull() || below != kNoInode) {
        next = key;
        return false;
      }
      ++step.entries;
      const auto entry = decodeEntry(value);
      if (wantsFiles && entry.type == DT_REG && suitsPrefetch(view, entry.inode, walk))
        step.files.push_back(entry.inode);
      if (!wantsFiles && entry.type == DT_DIR && parseEntryKey(key).name != kSnapshotsName)
        below = entry.inode;
      return true;
    });
    if (below == kNoInode && next.empty()) {
      walk.levels.pop_back();
      continue;
    }
    // No entry of the directory has a key as high as that.
    level.from = next.empty() ? prefix + std::string(sizeof(uint64_t) + 1, '\xff') : next;
    if (below != kNoInode) walk.levels.push_back({below, {}});
  }
  step.walk = std::move(walk);
  return step;
}

bool PrefetchPlan::isFirstRead(InodeId file, kj::TimePoint now) {
  if (seen_[0].size() >= kRememberedFilesMax || agedAt_ + kLifetime <= now) {
    seen_[1] = std::exchange(seen_[0], {});
    if (agedAt_ + 2 * kLifetime <= now) seen_[1].clear();
    agedAt_ = now;
    std::erase_if(scopes_, [&](const auto& each) {
      return !each.second.isReady && each.second.readAt + kLifetime <= now;
    });
  }
  return !seen_[1].contains(file) && seen_[0].insert(file).second;
}

PrefetchPlan::Scope* PrefetchPlan::scopeFor(const Read& read, size_t depth) {
  const ScopeId id{read.path[depth + 1], depth};
  auto found = scopes_.find(id);
  if (found == scopes_.end()) {
    if (!read.isMiss || scopes_.size() >= kScopesMax) return nullptr;
    found = scopes_.try_emplace(id).first;
  }
  Scope& scope = found->second;
  // A miss after the end of the walk: files have been released again, or are new.
  if (scope.walk.levels.empty() && read.isMiss)
    scope = {.walk = {read.bucket, read.sealed, depth, {{id.first, {}}}}};
  return scope.walk.levels.empty() || scope.walk.bucket != read.bucket ? nullptr : &scope;
}

void PrefetchPlan::noteRead(const Read& read, kj::TimePoint now) {
  if (read.path.size() < 2 || !isFirstRead(read.path.front(), now)) return;
  std::vector<ScopeId> earners;  // a scope with enough misses, and those below it
  size_t reads = 0;
  for (size_t depth = std::min(read.path.size() - 1, kDepths); depth-- > 0;) {
    Scope* scope = scopeFor(read, depth);
    if (scope == nullptr) continue;
    scope->readAt = now;
    auto& missed = scope->missed;
    if (read.isMiss && missed.size() < kMissesNeeded &&
        std::ranges::count(missed, read.path[depth]) == 0)
      missed.push_back(read.path[depth]);
    if (earners.empty() && missed.size() < kMissesNeeded) continue;
    earners.emplace_back(read.path[depth + 1], depth);
    reads = std::max(reads, scope->reads++);
  }
  size_t credit = std::min(kCreditPerReadLeast + (reads / kReadsPerStep), kCreditPerReadMax);
  for (size_t left = earners.size(); const ScopeId& id : earners) {
    const size_t share = credit / left--;
    credit -= share;
    Scope& scope = scopes_.at(id);
    scope.credit = std::min(scope.credit + share, kCreditMax);
    if (share > 0 && !std::exchange(scope.isReady, true)) ready_.push_back(id);
  }
}

std::optional<PrefetchPlan::Turn> PrefetchPlan::nextTurn(
    const std::function<size_t(const std::string&)>& roomIn, kj::TimePoint now) {
  for (size_t left = std::min(ready_.size(), kPrefetchTurnsTriedMax); left > 0; --left) {
    const ScopeId id = ready_.front();
    ready_.pop_front();
    const Scope& scope = scopes_.at(id);
    if (scope.readAt + kLifetime <= now) {
      scopes_.erase(id);
    } else if (const size_t room = roomIn(scope.walk.bucket); room > 0) {
      return Turn{id, scope.walk, std::min(scope.credit, room)};
    } else {
      ready_.push_back(id);
    }
  }
  return std::nullopt;
}

void PrefetchPlan::endTurn(ScopeId id, const PrefetchStep& step) {
  Scope& scope = scopes_.at(id);
  const size_t cost = std::max(step.files.size(), step.entries / kEntriesPerCredit);
  scope.credit -= std::min(cost, scope.credit);
  scope.walk = step.walk;
  scope.isReady = scope.credit > 0 && !scope.walk.levels.empty();
  if (scope.isReady) ready_.push_back(id);
}

}  // namespace trainfs::mds
