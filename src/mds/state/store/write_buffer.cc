#include "mds/state/store/write_buffer.h"

namespace trainfs::mds {

void WriteBuffer::set(std::string_view key, Value value, Version version) {
  bytes_ += key.size() + value.value_or("").size();
  // Only this thread changes the maps, and reads the values of this version.
  const auto known = newest_.find(key);
  if (known != newest_.end() && known->second->first.second == version) {
    known->second->second = value;
    return;
  }
  Changes::key_type place(key, version);
  Changes::mapped_type copy(value);
  std::lock_guard lock(mutex_);
  if (known != newest_.end()) {
    known->second = changes_.emplace_hint(known->second, std::move(place), std::move(copy));
    return;
  }
  const auto made = changes_.emplace(std::move(place), std::move(copy)).first;
  newest_.emplace(made->first.first, made);
}

void WriteBuffer::undo(Version version) {
  std::lock_guard lock(mutex_);
  for (auto at = changes_.begin(); at != changes_.end();) {
    const auto change = at++;
    if (change->first.second != version) continue;
    const auto known = newest_.find(change->first.first);
    if (at != changes_.end() && at->first.first == known->first)
      known->second = at;
    else
      newest_.erase(known);
    changes_.erase(change);
  }
}

void WriteBuffer::writeTo(Txn& txn) const {
  const std::string* previous = nullptr;
  for (const auto& [place, value] : changes_) {
    if (previous != nullptr && *previous == place.first) continue;
    previous = &place.first;
    if (value)
      txn.put(place.first, *value);
    else
      txn.erase(place.first);
  }
}

void WriteBuffer::forEachKey(const std::function<void(std::string_view)>& visit) const {
  const std::string* previous = nullptr;
  for (const auto& [place, value] : changes_) {
    if (previous == nullptr || *previous != place.first) visit(place.first);
    previous = &place.first;
  }
}

std::optional<WriteBuffer::Change> WriteBuffer::find(std::string_view key, Version version) const {
  std::lock_guard lock(mutex_);
  if (const auto known = newest_.find(key); known != newest_.end())
    for (auto at = known->second; at != changes_.end() && at->first.first == key; ++at)
      if (at->first.second <= version) return Change{at->first.first, Value(at->second)};
  return std::nullopt;
}

WriteBuffer::Value WriteBuffer::get(const View& below, Version version,
                                    std::string_view key) const {
  const auto change = find(key, version);
  return change ? change->value : below.get(key);
}

void WriteBuffer::scan(const View& below, Version version, std::string_view from,
                       std::string_view prefix, const View::Visit& visit) const {
  auto next = firstFrom(from, version);
  bool goOn = true;
  auto visitNext = [&] {
    if (next->value) goOn = visit(next->key, *next->value);
    if (goOn) next = firstBehind(next->key, version);
  };
  below.scan(from, prefix, [&](std::string_view key, std::string_view value) {
    while (goOn && next && next->key < key) visitNext();
    if (goOn && next && next->key == key)
      visitNext();
    else if (goOn)
      goOn = visit(key, value);
    return goOn;
  });
  while (goOn && next && next->key.starts_with(prefix)) visitNext();
}

std::optional<WriteBuffer::Change> WriteBuffer::firstFrom(std::string_view key,
                                                          Version version) const {
  return first({key, version}, version);
}

std::optional<WriteBuffer::Change> WriteBuffer::firstBehind(std::string_view key,
                                                            Version version) const {
  return first({key, kBeforeAll}, version);
}

std::optional<WriteBuffer::Change> WriteBuffer::first(std::pair<std::string_view, Version> from,
                                                      Version version) const {
  std::lock_guard lock(mutex_);
  auto at = changes_.lower_bound(from);
  while (at != changes_.end() && at->first.second > version) ++at;
  if (at == changes_.end()) return std::nullopt;
  return Change{at->first.first, Value(at->second)};
}

}  // namespace trainfs::mds
