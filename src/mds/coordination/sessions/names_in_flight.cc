#include "mds/coordination/sessions/names_in_flight.h"

#include <algorithm>
#include <iterator>

namespace trainfs::mds {

namespace {

std::string keyOf(InodeId parent, std::string_view name) {
  std::string key(reinterpret_cast<const char*>(&parent.value), sizeof parent.value);
  return key.append(name);
}

}  // namespace

void NamesInFlight::Hold::name(InodeId parent, std::string_view name) {
  auto key = keyOf(parent, name);
  auto& queue = state_->names[key];
  if (!places_.empty() && places_.back().queue == &queue) return;  // a rename to the same name
  queue.emplace_back();
  places_.push_back({std::move(key), &queue, std::prev(queue.end())});
}

bool NamesInFlight::Hold::isFirst() const {
  return std::ranges::all_of(places_, [](auto& place) { return place.at == place.queue->begin(); });
}

kj::Promise<void> NamesInFlight::Hold::untilFirst() {
  for (auto& place : places_)
    if (place.at != place.queue->begin()) co_await place.at->wait();
}

void NamesInFlight::Hold::doom(InodeId inode) {
  doomed_.push_back(inode);
  ++state_->doomed[inode].holds;
}

void NamesInFlight::Hold::release() {
  for (auto& [key, queue, at] : std::exchange(places_, {})) {
    bool wasFirst = at == queue->begin();
    queue->erase(at);
    if (queue->empty())
      state_->names.erase(key);
    else if (wasFirst)
      queue->front().notify();
  }
  for (auto inode : std::exchange(doomed_, {})) {
    auto found = state_->doomed.find(inode);
    if (--found->second.holds != 0) continue;
    found->second.released.notify();
    state_->doomed.erase(found);
  }
}

}  // namespace trainfs::mds
