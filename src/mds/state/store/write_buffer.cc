#include "mds/state/store/write_buffer.h"

namespace trainfs::mds {

void WriteBuffer::set(std::string_view key, Value value, Version version) {
  Changes::key_type place(key, version);
  Changes::mapped_type copy(value);
  bytes_ += key.size() + value.value_or("").size();
  std::lock_guard lock(mutex_);
  changes_.insert_or_assign(std::move(place), std::move(copy));
}

void WriteBuffer::undo(Version version) {
  std::lock_guard lock(mutex_);
  std::erase_if(changes_, [=](auto& change) { return change.first.second == version; });
}

void WriteBuffer::writeTo(Txn& txn) const {
  for (auto next = firstFrom("", kAfterAll); next; next = firstBehind(next->key, kAfterAll)) {
    if (next->value)
      txn.put(next->key, *next->value);
    else
      txn.erase(next->key);
  }
}

WriteBuffer::Value WriteBuffer::get(const View& below, Version version,
                                    std::string_view key) const {
  auto change = firstFrom(key, version);
  return change && change->key == key ? change->value : below.get(key);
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
