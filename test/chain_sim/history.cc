#include "chain_sim/history.h"

#include <algorithm>

namespace trainfs::chain_sim {

void History::Values::endAt(uint32_t cells) {
  for (uint32_t number = cells; number < kCells; ++number) cell(number) = reaches(number) = 0;
}

History::History() {
  for (auto& entries : entries_) entries.push_back({.end = 0});
}

void History::begin(Tick attempt, uint32_t change, const Values& values) {
  for (size_t i = 0; i < entries_.size(); ++i)
    if (values.registers[i] != Values::kUntouched)
      entries_[i].push_back({.value = values.registers[i], .change = change, .start = attempt});
}

void History::acknowledge(Tick attempt, const Values& values, Effect effect) {
  const Tick now = tick();
  for (size_t i = 0; i < entries_.size(); ++i) {
    if (values.registers[i] == Values::kUntouched) continue;
    for (Entry& entry : entries_[i]) {
      if (entry.start == attempt) entry.end = std::min(entry.end, now);
      if (entry.end >= attempt) continue;
      entry.overwritten = std::min(entry.overwritten, now);
      entry.durablyOverwritten |= effect != Effect::kVolatile;
      entry.removed |= effect == Effect::kRemoves;
    }
  }
}

bool History::cancel(Tick attempt) {
  bool seen = false;
  for (auto& entries : entries_) {
    std::erase_if(entries, [&](const Entry& entry) {
      seen |= entry.start == attempt && entry.seen;
      return entry.start == attempt;
    });
  }
  return !seen;
}

void History::close(uint32_t change) {
  const Tick now = tick();
  for (auto& entries : entries_)
    for (Entry& entry : entries)
      if (entry.change == change) entry.end = std::min(entry.end, now);
}

void History::recover(uint32_t change, const Values& seen) {
  close(change);
  for (size_t i = 0; i < entries_.size(); ++i) {
    if (seen.registers[i] == Values::kUntouched) continue;
    for (Entry& entry : entries_[i]) {
      if (entry.change != change || entry.value == seen.registers[i]) continue;
      entry.overwritten = std::min(entry.overwritten, clock_);
      entry.removed = true;
    }
  }
}

void History::synced(Tick start) {
  for (auto& entries : entries_)
    for (Entry& entry : entries) entry.durablyOverwritten |= entry.overwritten < start;
}

std::string History::observe(Tick start, const Values& seen) {
  const Tick now = tick();
  for (size_t i = 0; i < entries_.size(); ++i) {
    const int value = seen.registers[i];
    if (value == Values::kUntouched) continue;
    Entry* source = nullptr;
    size_t sources = 0;
    for (Entry& entry : entries_[i]) {
      if (entry.value != value && entry.end < start)
        entry.overwritten = std::min(entry.overwritten, now);
      if (entry.value != value || entry.overwritten < start) continue;
      source = &entry;
      ++sources;
    }
    if (sources == 0) return explain(i, value);
    if (sources > 1) continue;
    source->end = std::min(source->end, now);
    source->seen = true;
  }
  return "";
}

std::string History::check(const Values& stored, bool serves) const {
  for (size_t i = 0; i < entries_.size(); ++i) {
    const int value = stored.registers[i];
    const auto explains = [&](const Entry& entry) {
      return entry.value == value &&
             (serves ? entry.overwritten == kNever : !entry.durablyOverwritten);
    };
    if (value != Values::kUntouched && std::ranges::none_of(entries_[i], explains))
      return explain(i, value);
  }
  return "";
}

std::string History::explain(size_t index, int value) const {
  std::string what = value != 0 ? "it exists" : "it does not exist";
  if (index < kCells)
    what = text("cell %zu is %d", index, value);
  else if (index < Values::kRegisters - 1)
    what = text("it %s cell %zu", value != 0 ? "includes" : "ends before", index - kCells);
  const auto& entries = entries_[index];
  const auto last = std::find_if(entries.rbegin(), entries.rend(),
                                 [&](const Entry& entry) { return entry.value == value; });
  if (last == entries.rend()) return "invariant 1: " + what + ", which no client has written";
  if (last->removed)
    return "invariant 3: " + what + text(", but change %u was abandoned or cut off", last->change);
  if (last->durablyOverwritten) return "invariant 2: " + what + ", but a later value was synced";
  return "invariant 1: " + what + ", but a later value was acknowledged or read";
}

void History::changeVerifier(bool forced) {
  const Tick now = tick();
  for (auto& entries : entries_) {
    for (Entry& entry : entries) {
      if (entry.durablyOverwritten && !forced) continue;
      entry = {.value = entry.value, .change = entry.change, .end = now};
    }
  }
}

}  // namespace trainfs::chain_sim
