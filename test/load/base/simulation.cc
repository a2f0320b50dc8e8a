#include "load/base/simulation.h"

#include <kj/async-unix.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "trainfs/base/exception_words.h"

namespace trainfs::load {

namespace {

constexpr size_t kMessagesMax = 8;
constexpr auto kLagProbeInterval = 10 * kj::MILLISECONDS;
constexpr std::chrono::milliseconds kLagTolerated{100};

double inMilliseconds(Clock::duration duration) {
  return std::chrono::duration<double, std::milli>(duration).count();
}

}  // namespace

void Results::addError(const std::string& message, uint64_t count) {
  errors += count;
  auto line = message.substr(0, message.find('\n'));
  if (messages.size() < kMessagesMax || messages.contains(line)) messages[line] += count;
}

std::string Results::text() {
  std::string text;
  auto add = [&](const char* name, auto value) { text += fmt::format("{} {}\n", name, value); };
  add("errors", errors);
  add("evictions", evictions);
  add("requests", requests);
  add("resends", resends);
  add("recall_calls", recallCalls);
  add("recall_items", recallItems);
  add("map_updates", mapUpdates);
  add("fence_calls", fenceCalls);
  add("oss_reconnects", ossReconnects);
  add("registrations", registrations);
  add("chain_updates", chainUpdates);
  add("resyncs", resyncs);
  add("activity_reports", activityReports);
  add("files_opened", filesOpened);
  add("mds_sent_bytes", mdsSentBytes);
  add("handshakes", handshakes);
  add("bytes_verified", bytesVerified);
  add("timed_out", timedOut ? 1 : 0);
  add("generator_lag_ms", inMilliseconds(longestLag));
  add("samples", latencies.size());
  std::ranges::sort(latencies);
  for (auto [name, percent] :
       {std::pair{"p50_ms", 50}, {"p90_ms", 90}, {"p99_ms", 99}, {"max_ms", 100}}) {
    const size_t rank = (latencies.size() * percent + 99) / 100;
    add(name, rank == 0 ? 0.0 : inMilliseconds(latencies[rank - 1]));
  }
  for (auto& [message, count] : messages) add("message", fmt::format("{} x {}", count, message));
  return text;
}

Simulation::Simulation(kj::AsyncIoContext& context, Settings given)
    : io(context), timer(context.provider->getTimer()), settings(std::move(given)), tasks_(*this) {
  tasks_.add(drain(inbox, [](auto) { failJob("a session put a call into the shared inbox"); }));
  tasks_.add(measureLag());
}

Results Simulation::takeResults() {
  results.resends = statistics.mdsResent.exchange(0);
  results.mdsSentBytes = fromMds.takeReceivedBytes();
  return std::exchange(results, {});
}

kj::Promise<void> Simulation::owned(kj::Promise<void> task) {
  return task.eagerlyEvaluate([this](kj::Exception&& exception) { taskFailed(kj::mv(exception)); });
}

kj::Promise<void> Simulation::drain(client::MdsInbox& from, Submit submit) {
  kj::UnixEventPort::FdObserver observer(io.unixEventPort, from.wakeFd(),
                                         kj::UnixEventPort::FdObserver::OBSERVE_READ);
  for (;;) {
    auto readable = observer.whenBecomesReadable();
    auto batch = from.take();
    for (auto& call : batch.calls) submit(std::move(call));
    for (auto& function : batch.functions) function();
    co_await readable;
  }
}

// The event loop runs timers ahead of most sockets that are ready. A byte in a pipe waits its turn.
kj::Promise<void> Simulation::caughtUp() {
  auto pipe = io.provider->newOneWayPipe();
  char byte = 0;
  auto received = pipe.in->read(&byte, 1);
  co_await pipe.out->write("x", 1);
  co_await received;
}

// Measures how long a message waits for this process, and drives the nodes' timer.
kj::Promise<void> Simulation::measureLag() {
  for (;;) {
    probeDue_ = Clock::now() + std::chrono::nanoseconds(kLagProbeInterval / kj::NANOSECONDS);
    co_await timer.afterDelay(kLagProbeInterval);
    const auto probedAt = timer.now();
    co_await caughtUp();
    nodeTimer.inputReadUntil(probedAt);
    lastLag_ = Clock::now() - probeDue_;
    results.longestLag = std::max(results.longestLag, lastLag_);
    if (lastLag_ < kLagTolerated) inTime_.notify();
  }
}

kj::Promise<void> Simulation::pause(kj::Duration interval) {
  co_await timer.afterDelay(interval);
  if (std::max(lastLag_, Clock::now() - probeDue_) >= kLagTolerated) co_await inTime_.wait();
}

void Simulation::taskFailed(kj::Exception&& exception) {
  results.addError(words(exception));
}

void failJob(const std::string& message) {
  kj::throwFatalException(
      kj::Exception(kj::Exception::Type::FAILED, __FILE__, __LINE__, kj::str(message.c_str())));
}

}  // namespace trainfs::load
