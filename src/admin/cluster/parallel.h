// Sends requests to several servers at once, so that the timeouts of those that do not respond do
// not add up.
#pragma once

#include <functional>
#include <future>
#include <vector>

namespace trainfs::tfs {

// Blocks, and returns the results in the order of the items.
template <typename Item, typename Function>
auto mapInParallel(const std::vector<Item>& items, const Function& function, size_t threads = 16) {
  using Value = decltype(function(items[0]));
  std::vector<Value> values;
  while (values.size() < items.size()) {
    std::vector<std::future<Value>> batch;
    for (size_t i = values.size(); i < items.size() && batch.size() < threads; ++i)
      batch.push_back(std::async(std::launch::async, function, std::cref(items[i])));
    for (auto& future : batch) values.push_back(future.get());
  }
  return values;
}

}  // namespace trainfs::tfs
