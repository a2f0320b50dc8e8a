#include "mds/server/admission/connection_limit.h"

#include <algorithm>
#include <utility>

#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

// Per MDT: its log and store, connections to replicas and other MDTs, and the metrics endpoint.
constexpr size_t kOwnDescriptors = 384;
constexpr size_t kReserveMin = 32;
// Bounds the memory of connections where the descriptor limit is huge.
constexpr size_t kAutomaticConnectionsMax = 131'072;
constexpr kj::Duration kLogRefusalsEvery = 10 * kj::SECONDS;

}  // namespace

ConnectionBudget connectionBudget(size_t descriptors, size_t mdts, uint32_t wanted) {
  size_t share = descriptors / mdts;
  size_t total = share - std::min(kOwnDescriptors, share / 2);
  size_t fits = total - std::max(total / 8, std::min(kReserveMin, total / 2));
  size_t max = std::min<size_t>(fits, wanted != 0 ? wanted : kAutomaticConnectionsMax);
  size_t reserved = std::min(std::max(max / 7, kReserveMin), total - max);
  return {.max = static_cast<uint32_t>(max), .reserved = static_cast<uint32_t>(reserved)};
}

bool ConnectionLimit::Slot::tryTake() {
  if (limit_.slots_ < limit_.max_) take();
  return taken_;
}

void ConnectionLimit::Slot::take() {
  if (!std::exchange(taken_, true)) ++limit_.slots_;
}

ConnectionLimit::ConnectionLimit(const ServerOptions& options, Statistics& statistics,
                                 kj::Timer& timer)
    : max_(options.connectionsMax),
      reserved_(options.connectionsReserved),
      statistics_(statistics),
      timer_(timer),
      lastRefusal_(timer.now()),
      nextLog_(timer.now()) {}

bool ConnectionLimit::hasRoom(bool privileged) const {
  return open_ < max_ + reserved_ - (privileged ? 0 : reserved_ / 4);
}

std::string ConnectionLimit::fullMessage() const {
  return fmt::format(
      "the MDS has reached its limit of {} connections; raise its max-connections or its limit on "
      "open files",
      max_);
}

void ConnectionLimit::refused(const std::string& host, const std::string& reason) {
  statistics_.connectionsRefused.add();
  ++unlogged_;
  lastHost_ = host;
  lastReason_ = reason;
  lastRefusal_ = timer_.now();
  logRefusals();
}

void ConnectionLimit::logRefusals() {
  if (unlogged_ == 0 || timer_.now() < nextLog_) return;
  spdlog::warn("refused {} connections, most recently from {}: {}", std::exchange(unlogged_, 0),
               lastHost_, lastReason_);
  nextLog_ = timer_.now() + kLogRefusalsEvery;
}

ConnectionStats ConnectionLimit::stats() const {
  ConnectionStats stats{
      .open = open_, .limit = max_, .refused = statistics_.connectionsRefused.value()};
  if (stats.refused != 0)
    stats.refusedAgoSeconds = static_cast<uint32_t>((timer_.now() - lastRefusal_) / kj::SECONDS);
  return stats;
}

}  // namespace trainfs::mds
