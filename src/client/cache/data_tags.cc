#include "client/cache/data_tags.h"

#include <xxhash.h>

#include <mutex>

#include "protocol/group_rows.h"

namespace trainfs::client {
namespace {

// A chain needs one complete member, and a parity group as many fragments as it has for data.
bool mayServeAgain(const ChainRow& row) {
  return areEnoughFor(row.id, fragmentsAmong(row.members, &ChainMember::complete));
}

}  // namespace

DataTags::Chains DataTags::update(const ClusterMap& map) {
  const std::lock_guard lock(mutex_);
  generations_[map.mdt] = map.generation;
  Chains changed;
  if (map.mdt != 0) return changed;
  level_ = map.featureLevel;
  for (const auto& ost : map.osts)
    if (take(ost.index, {ost.dataTag, ost.active, ost.lost})) changed.insert(ost.index);
  for (const auto& row : map.chains) {
    const bool serves = row.isGroup() ? row.margin() >= 0 : row.head() != nullptr;
    const bool lost = !serves && !mayServeAgain(row);
    if (take(row.id.value, {row.verifier, serves, lost})) changed.insert(row.id.value);
  }
  return changed;
}

// A new leader has no tag for an OST until that registers. Its data cannot change before, so the
// last tag stays valid. A chain that serves without a tag has an MDS or OSS of an older release.
bool DataTags::take(uint32_t chain, State now) {
  const auto [entry, isNew] = chains_.try_emplace(chain);
  const State before = entry->second;
  now.tagged = now.tag != 0 || (before.tagged && !now.serves);
  if (now.tag == 0) now.tag = before.tag;
  entry->second = now;
  return !isNew && ((now.lost && !before.lost) || (before.tag != 0 && before.tag != now.tag));
}

std::optional<uint64_t> DataTags::ofFile(InodeId file, const Layout& layout) const {
  const auto lock = mutex_.share();
  const auto generation = generations_.find(file.birthMdt());
  if (level_ == 0 || generation == generations_.end()) return std::nullopt;
  uint64_t hash = 0;
  const auto add = [&](uint64_t word) { hash = XXH3_64bits_withSeed(&word, sizeof word, hash); };
  add(generation->second);
  add(generations_.at(0));  // the tags of replicated chains go back with MDT0
  for (const auto& component : layout.components) {
    for (const ChainId chain : component.chains) {
      const auto state = chains_.find(chain.value);
      if (state == chains_.end() || !state->second.tagged) return std::nullopt;
      add(state->second.lost ? ~state->second.tag : state->second.tag);
    }
  }
  return hash;
}

DataTags::Chains DataTags::unavailable() const {
  const auto lock = mutex_.share();
  Chains chains;
  for (const auto& [chain, state] : chains_)
    if (!state.serves && !state.lost) chains.insert(chain);
  return chains;
}

}  // namespace trainfs::client
