// Time, chance and the order of events in one schedule. Each schedule has a process of its own,
// with one thread. So this state is global, and nothing is torn down.
#pragma once

#include <chrono>
#include <functional>

#include "client_sim/base/counts.h"

namespace trainfs::client_sim {

using namespace std::chrono_literals;
using Duration = std::chrono::nanoseconds;  // also a time, from the start of the schedule
using Action = std::function<void()>;

// Outlives the schedule's process.
struct Report {
  Counts counts{};
  uint64_t digest = 0;  // of the times of all steps, and the random numbers
};

void beginSchedule(uint64_t seed, bool traces, Report& report);
[[noreturn]] void runSchedule();
[[noreturn]] void endSchedule();
[[noreturn]] void fail(const char* format, ...) __attribute__((format(printf, 1, 2)));
void trace(const char* format, ...) __attribute__((format(printf, 1, 2)));
void count(Counted what);

Duration now();
Duration wallTime();
// Orders what happens at the same time. Each call returns a higher number.
using Moment = uint64_t;
inline constexpr Moment kNever = UINT64_MAX;
Moment moment();

uint64_t below(uint64_t limit);
inline bool chance(unsigned percent) {
  return below(100) < percent;
}
inline Duration upTo(Duration most) {
  return Duration(below(most.count()) + 1);
}
// Of a message, a disk or a thread: mostly short, and sometimes long.
Duration latency();

// A machine or a process. Its events wait while it stalls, and never run once it is dead.
struct Host {
  Host* machine = this;
  Duration stalledUntil{};
  bool isDead = false;
  bool hasRun = false;  // since its owner has reset this
};
void after(Duration delay, Host& host, Action action);
void after(Duration delay, Action action);

// A part with timers of its own. The first one runs right before and after the event of a step.
class Stepped {
 public:
  virtual Duration nextEvent() = 0;
  virtual void beforeStep() = 0;
  virtual void afterStep() = 0;

 protected:
  ~Stepped() = default;
};
void addStepped(Stepped& part);
void removeStepped(Stepped& part);

// Code that blocks runs in a fiber.
struct Fiber;
void spawn(Host& host, Action body);
Fiber& thisFiber();
void suspend();
void resume(Fiber& fiber, Host& host, Duration delay);
void sleepFor(Duration delay);
// A request may take this long. waitUntil() fails the schedule after twice that.
inline constexpr Duration kHangTime = 200s;
void waitUntil(const char* what, const std::function<bool()>& holds);

}  // namespace trainfs::client_sim
