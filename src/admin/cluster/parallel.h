// Sends requests to several servers at once, so that the timeouts of those that do not respond do
// not add up.
#pragma once

#include <vector>

#include "base/worker_pool.h"

namespace trainfs::tfs {

// Blocks, and returns the results in the order of the items.
template <typename Item, typename Function>
auto mapInParallel(const std::vector<Item>& items, const Function& function, size_t threads = 16) {
  std::vector<decltype(function(items[0]))> values(items.size());
  WorkerPool pool(threads);
  for (size_t i = 0; i < items.size(); ++i)
    pool.add(nullptr, [&, i] { values[i] = function(items[i]); });
  pool.wait();
  return values;
}

}  // namespace trainfs::tfs
