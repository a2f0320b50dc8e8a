#include "client_sim/base/scheduler.h"

#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>

#include <cstdarg>
#include <cstdio>
#include <map>
#include <random>
#include <ranges>
#include <utility>
#include <vector>

namespace trainfs::client_sim {

struct Fiber {
  Action body;
  ucontext_t context{};
};

namespace {

struct Event {
  Host* host;
  Action action;
};

struct ScheduleState {
  uint64_t seed = 0;
  bool traces = false;
  Report* report = nullptr;
  std::mt19937_64 random;
  Duration time{};
  Moment moments = 0;
  std::multimap<Duration, Event> events;
  std::vector<Stepped*> parts;
  Host outside;
  ucontext_t loop{};
  Fiber* fiber = nullptr;
} state;

void addToDigest(uint64_t value) {
  state.report->digest = (state.report->digest ^ value) * 0x100000001b3;
}

void runDueEvent() {
  if (state.events.empty() || state.events.begin()->first > state.time) return;
  auto event = state.events.extract(state.events.begin());
  Host& host = *event.mapped().host;
  if (host.isDead || host.machine->stalledUntil > state.time) {
    // Even the destructors of a dead process must not run.
    event.key() = host.isDead ? Duration::max() : host.machine->stalledUntil + latency();
    state.events.insert(std::move(event));
    return;
  }
  host.machine->hasRun = true;
  event.mapped().action();
}

}  // namespace

void beginSchedule(uint64_t seed, bool traces, Report& report) {
  state.seed = seed;
  state.traces = traces;
  state.report = &report;
  state.random.seed(seed);
}

void runSchedule() {
  for (;;) {
    Duration next = state.events.empty() ? Duration::max() : state.events.begin()->first;
    for (Stepped* part : state.parts) next = std::min(next, part->nextEvent());
    state.time = std::max(state.time + 1ns, next);
    addToDigest(state.time.count());
    count("steps");
    for (Stepped* part : state.parts | std::views::reverse) part->beforeStep();
    runDueEvent();
    for (Stepped* part : state.parts) part->afterStep();
  }
}

void endSchedule() {
  std::fflush(stdout);
  _exit(0);
}

void fail(const char* format, ...) {
  std::printf("seed %lu: ", state.seed);
  va_list arguments;
  va_start(arguments, format);
  std::vprintf(format, arguments);
  va_end(arguments);
  std::puts("");
  std::fflush(stdout);
  _exit(1);
}

void trace(const char* format, ...) {
  if (!state.traces) return;
  std::printf("%10.6f ", std::chrono::duration<double>(state.time).count());
  va_list arguments;
  va_start(arguments, format);
  std::vprintf(format, arguments);
  va_end(arguments);
  std::puts("");
}

void count(Counted what) {
  ++state.report->counts[what.index];
}

Duration now() {
  return state.time;
}

Duration wallTime() {
  return 1'800'000'000s + state.time;  // as in sim::Mds
}

Moment moment() {
  return ++state.moments;
}

uint64_t below(uint64_t limit) {
  const uint64_t value = state.random() % limit;
  addToDigest(value);
  return value;
}

Duration latency() {
  return upTo(chance(95) ? Duration(500us) : Duration(20ms));
}

void after(Duration delay, Host& host, Action action) {
  state.events.emplace(state.time + delay, Event{&host, std::move(action)});
}

void after(Duration delay, Action action) {
  after(delay, state.outside, std::move(action));
}

void addStepped(Stepped& part) {
  state.parts.push_back(&part);
}

void removeStepped(Stepped& part) {
  std::erase(state.parts, &part);
}

void spawn(Host& host, Action body) {
  constexpr size_t kStackBytes = 256 << 10;
  auto* fiber = new Fiber{std::move(body)};
  getcontext(&fiber->context);
  void* stack =
      mmap(nullptr, kStackBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (stack == MAP_FAILED) fail("no memory for a stack");
  fiber->context.uc_stack = {.ss_sp = stack, .ss_size = kStackBytes};
  fiber->context.uc_link = &state.loop;
  makecontext(&fiber->context, [] { state.fiber->body(); }, 0);
  resume(*fiber, host, {});
}

Fiber& thisFiber() {
  return *state.fiber;
}

void suspend() {
  swapcontext(&state.fiber->context, &state.loop);
}

void resume(Fiber& fiber, Host& host, Duration delay) {
  after(delay, host, [&fiber] {
    state.fiber = &fiber;
    swapcontext(&state.loop, &fiber.context);
  });
}

void sleepFor(Duration delay) {
  resume(thisFiber(), state.outside, delay);
  suspend();
}

void waitUntil(const char* what, const std::function<bool()>& holds) {
  for (const Duration begun = now(); !holds(); sleepFor(1ms + (now() - begun) / 2))
    if (now() - begun > 2 * kHangTime) fail("hang: waiting for %s", what);
}

}  // namespace trainfs::client_sim
