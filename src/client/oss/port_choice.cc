#include "client/oss/port_choice.h"

#include <chrono>

namespace trainfs::client {

namespace {

constexpr std::chrono::seconds kHotAfterReply{10};
// A client reads this much of a hot object in a row from one copy and port.
constexpr uint64_t kHotSpanBytes = 4 * kMiB;
constexpr uint64_t kLaneBacklogBytes = 512 * kKiB;

}  // namespace

void PortChoice::setSession(SessionId session) {
  uint64_t none = 0;
  rotation_.compare_exchange_strong(none, session.value);
}

void PortChoice::moveOst(const OstAddress& ost) {
  if (!wantsFewConnections_) return;
  const MutexLock lock(mutex_);
  const auto [entry, isNew] = serverOfOst_.try_emplace(ost.index);
  Server& server = entry->second;
  if (!isNew && --ostsOfServer_[server] == 0) ostsOfServer_.erase(server);
  server = {ost.host, ost.ports.front()};
  ++ostsOfServer_[server];
  servers_ = ostsOfServer_.size();
}

void PortChoice::prepare(Request& request) const {
  if (request.op != BulkOp::kRead || !anyPort_) return;
  Slice& first = request.slices.front();
  first.flags |= kExtentHot;
  if (hot_.contains(first.object, request.started))
    request.hotTurn = rotation_ + (first.offsetBytes / kHotSpanBytes);
}

void PortChoice::noteReply(const Request& read, const BulkExtent& first) {
  if ((first.flags & kExtentHot) != 0)
    hot_.add(read.slices.front().object, read.answeredAt + kHotAfterReply);
}

uint32_t PortChoice::portOf(const Request& request, uint32_t lane) const {
  if (keepsFewConnections()) return (rotation_ + lane) % request.portCount;
  const uint32_t owner = workerOf(request.slices.front().object, request.portCount);
  return (owner + request.hotTurn.value_or(0)) % request.portCount;
}

// The other half is for probes, and for connections to ports that are no longer in use.
bool PortChoice::affords(size_t lanes) const {
  return !keepsFewConnections() || servers_ * lanes <= connectionsMax_ / 2;
}

bool PortChoice::isBacklog(const Request& request, uint32_t load) {
  return uint64_t{load} * request.payloadBytes >= kLaneBacklogBytes;
}

}  // namespace trainfs::client
