#include "client/cache/kept_names.h"

#include <algorithm>
#include <functional>
#include <utility>

namespace trainfs::client {

bool KeptNames::add(const ToldName& told, NameOf what) {
  std::lock_guard lock(mutex_);
  auto recalledAt = std::max(recalledAt_[placeOf(told.directory, told.name)],
                             recalledAt_[placeOf(told.directory, {})]);
  if (!told.keep || recalledAt > told.askedAt || size_ >= kNamesMax) return false;
  auto& [names, toldAt] = names_[told.directory];
  toldAt = now();
  size_ -= names.size();
  names.put(told.name, toldAt << 1 | (what == NameOf::kDirectory));
  size_ += names.size();
  return true;
}

bool KeptNames::has(InodeId directory, std::string_view name) const {
  std::lock_guard lock(mutex_);
  auto found = names_.find(directory);
  return found != names_.end() && found->second.set.contains(name);
}

void KeptNames::recalled(InodeId directory, std::string_view name, Instant at) {
  std::lock_guard lock(mutex_);
  recalledAt_[placeOf(directory, name)] = at;
}

std::vector<StaleName> KeptNames::take(InodeId directory, size_t most) {
  std::vector<StaleName> taken;
  std::lock_guard lock(mutex_);
  auto found = names_.find(directory);
  if (found == names_.end()) return taken;
  auto& names = found->second.set;
  const uint32_t present = now();
  for (; taken.size() < most && names.size() != 0; --size_) {
    auto [name, mark] = names.takeLast();
    bool isDirectory = mark & 1, fresh = present - (mark >> 1) <= kFreshSeconds;
    taken.push_back({directory, std::move(name), isDirectory || !fresh});
  }
  if (names.size() == 0) names_.erase(found);
  return taken;
}

std::vector<StaleName> KeptNames::fresh() const {
  std::vector<StaleName> fresh;
  const uint32_t present = now();
  std::lock_guard lock(mutex_);
  for (auto& [directory, names] : names_)
    if (present - names.toldAt <= kFreshSeconds)
      fresh.push_back({directory, names.set.last(), true});
  return fresh;
}

void KeptNames::drop(InodeId directory) {
  std::lock_guard lock(mutex_);
  if (auto gone = names_.extract(directory)) size_ -= gone.mapped().set.size();
}

InodeId KeptNames::crowded() const {
  std::lock_guard lock(mutex_);
  if (size_ < kNamesMax) return kNoInode;
  auto size = [](auto& entry) { return entry.second.set.size(); };
  return std::ranges::max_element(names_, {}, size)->first;
}

size_t KeptNames::placeOf(InodeId directory, std::string_view name) {
  return std::hash<uint64_t>{}(directory.value * 31 + std::hash<std::string_view>{}(name)) %
         kPlaces;
}

uint32_t KeptNames::now() const {
  auto age = std::chrono::steady_clock::now() - begunAt_;
  return static_cast<uint32_t>(std::chrono::duration_cast<std::chrono::seconds>(age).count());
}

// ---- this client's own changes ----

KeptNames::Changing::Changing(KeptNames& names, std::vector<InodeId> directories)
    : names_(names), directories_(std::move(directories)) {
  std::lock_guard lock(names_.mutex_);
  for (auto directory : directories_) ++names_.changing_[directory];
}

KeptNames::Changing::~Changing() {
  std::lock_guard lock(names_.mutex_);
  for (auto directory : directories_)
    if (auto found = names_.changing_.find(directory); --found->second == 0)
      names_.changing_.erase(found);
}

bool KeptNames::isChanging(InodeId directory) const {
  std::lock_guard lock(mutex_);
  return changing_.contains(directory);
}

}  // namespace trainfs::client
