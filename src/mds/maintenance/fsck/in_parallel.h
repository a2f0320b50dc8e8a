// Runs the steps of a check side by side, on one event loop.
#pragma once

#include <kj/async.h>

#include <algorithm>
#include <cstddef>

namespace trainfs::mds {

template <typename Iterator, typename Step>
kj::Promise<void> stepThroughRemaining(Iterator& next, Iterator end, const Step& step) {
  while (next != end) co_await step(*next++);
}

// Calls `step(item)` for all items in order, with at most `most` of its promises pending. The items
// must stay until the end. A step that fails cancels the others.
template <typename Items, typename Step>
kj::Promise<void> forEachInParallel(Items& items, size_t most, Step step) {
  auto next = items.begin();
  auto workers = kj::heapArrayBuilder<kj::Promise<void>>(std::min(most, items.size()));
  while (!workers.isFull()) workers.add(stepThroughRemaining(next, items.end(), step));
  co_await kj::joinPromisesFailFast(workers.finish());
}

}  // namespace trainfs::mds
