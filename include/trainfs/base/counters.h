// Figures that a data path keeps at the price of a relaxed addition, and any thread reads: each is
// right, together they are not of one moment. No locks.
#pragma once

#include <atomic>
#include <cstdint>

namespace trainfs {

class Counter {
 public:
  void add(uint64_t more = 1) { value_.fetch_add(more, std::memory_order_relaxed); }
  uint64_t value() const { return value_.load(std::memory_order_relaxed); }

 private:
  std::atomic<uint64_t> value_{0};
};

// Of something that goes up and down; one thread sets it.
class Gauge {
 public:
  void set(uint64_t value) { value_.store(value, std::memory_order_relaxed); }
  uint64_t value() const { return value_.load(std::memory_order_relaxed); }

 private:
  std::atomic<uint64_t> value_{0};
};

}  // namespace trainfs
