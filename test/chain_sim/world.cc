#include "chain_sim/world.h"

#include <algorithm>
#include <cstdarg>
#include <cstdio>
#include <utility>

namespace trainfs::chain_sim {

namespace {

World* currentWorld = nullptr;

std::string textOf(const char* format, va_list arguments) {
  std::array<char, 512> buffer{};
  std::vsnprintf(buffer.data(), buffer.size(), format, arguments);
  return buffer.data();
}

}  // namespace

std::string text(const char* format, ...) {
  va_list arguments;
  va_start(arguments, format);
  auto result = textOf(format, arguments);
  va_end(arguments);
  return result;
}

World::World(uint64_t seed, Rule weakened, bool tracing)
    : seed(seed), weakened(weakened), tracing(tracing), state_(seed) {
  state_ = random();
  currentWorld = this;
}

World::~World() {
  actions_.clear();
  currentWorld = nullptr;
}

World& World::current() {
  return *currentWorld;
}

// SplitMix64: the standard library's distributions differ between implementations.
uint64_t World::random() {
  uint64_t value = state_ += 0x9e3779b97f4a7c15;
  value = (value ^ (value >> 30)) * 0xbf58476d1ce4e5b9;
  value = (value ^ (value >> 27)) * 0x94d049bb133111eb;
  return value ^ (value >> 31);
}

Duration World::latency(Duration usual) {
  if (faulty && random() % 1000 < stallsPerMille)
    return upTo(oneOf<Duration>({2ms, 2ms, 10ms, 10ms, 200ms, 3s}));
  return upTo(2 * usual) + 1us;
}

void World::after(Duration delay, Action action) {
  if (freeSlots_.empty()) {
    freeSlots_.push_back(actions_.size());
    actions_.emplace_back();
  }
  actions_[freeSlots_.back()] = std::move(action);
  events_.push_back({now_ + delay, ++order_, freeSlots_.back()});
  freeSlots_.pop_back();
  std::ranges::push_heap(events_, std::greater());
}

bool World::step(Duration end) {
  if (events_.empty() || events_.front().at > end) {
    now_ = end;
    return false;
  }
  std::ranges::pop_heap(events_, std::greater());
  const Event event = events_.back();
  events_.pop_back();
  now_ = event.at;
  const Action action = std::exchange(actions_[event.slot], nullptr);
  freeSlots_.push_back(event.slot);
  action();
  return true;
}

void World::trace(const char* format, ...) {
  if (!tracing || !failure.empty()) return;
  va_list arguments;
  va_start(arguments, format);
  lines.push_back(text("%10.6f ", std::chrono::duration<double>(now_).count()) +
                  textOf(format, arguments));
  va_end(arguments);
}

void World::fail(const std::string& why) {
  if (failure.empty()) failure = why;
}

}  // namespace trainfs::chain_sim
