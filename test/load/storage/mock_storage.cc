#include "load/storage/mock_storage.h"

#include <algorithm>

#include "client/base/realtime.h"

namespace trainfs::load {

namespace {

constexpr auto kStoragePollInterval = 50 * kj::MILLISECONDS;
// Longer than the pauses between the steps in which MDT0 creates chains.
constexpr auto kChainCreationQuiet = 750 * kj::MILLISECONDS;
// After this time, a real member reports a successor that does not reply.
constexpr std::chrono::seconds kSuccessorTimeout{3};

}  // namespace

MockStorage::MockStorage(Simulation& simulation) : simulation_(simulation) {
  const uint32_t osts = simulation.settings.mockOsts;
  for (uint32_t first = 0; first < osts; first += MockOss::kOstsMax)
    servers_.push_back(kj::heap<MockOss>(simulation, objects_, first / MockOss::kOstsMax,
                                         std::min(MockOss::kOstsMax, osts - first)));
  setPower(true);
}

// ---- requests ----

kj::Promise<bool> MockStorage::serve(Request request) {
  if (!co_await ossOf(request.ost).admit(request.ost, request.session, request.sessionEpoch))
    co_return false;
  const ObjectExtent& extent = request.extent;
  if (isReplicated(extent.chain) && !chainAdmits(request)) co_return false;
  const uint64_t endBytes = extent.objectOffsetBytes + extent.lengthBytes;
  if (request.op == BulkOp::kWrite) {
    MockObject& object = objects_[extent.object];
    object = {std::max(object.sizeBytes, endBytes), client::realtime()};
  }
  const auto found = objects_.find(extent.object);
  if (found == objects_.end() || found->second.sizeBytes < endBytes)
    failJob("an object is missing or too short");
  co_return true;
}

// See docs/design/replication.md.
bool MockStorage::chainAdmits(const Request& request) {
  MockOst& ost = ostAt(request.ost);
  const auto epoch = ost.epochOf(request.extent.chain);
  if (epoch == nullptr || epoch->retired || !epoch->serves()) return false;
  if (request.op == BulkOp::kRead) return true;
  if (!epoch->isHead() || epoch->ended || epoch->row.epoch != request.chainEpoch ||
      !epoch->row.isWritable() || !reachesAllMembers(*epoch))
    return false;
  if (epoch->row.allServe() || epoch->activated) return true;
  ost.board().report(*epoch, ChainReport::Kind::kActivate);
  return false;
}

bool MockStorage::reachesAllMembers(const oss::ChainEpoch& epoch) {
  for (size_t i = 1; i < epoch.path.size(); ++i) {
    const uint32_t member = epoch.path[i];
    if (ostAt(member).lease) continue;
    MockOst& predecessor = ostAt(epoch.path[i - 1]);
    const auto known = predecessor.epochOf(epoch.row.id);
    if (ossOf(member).offFor() >= kSuccessorTimeout && known != nullptr &&
        known->row.epoch == epoch.row.epoch)
      predecessor.board().report(*known, ChainReport::Kind::kUnreachable, member);
    return false;
  }
  return true;
}

// ---- faults ----

void MockStorage::setPower(bool on) {
  for (uint32_t rack = 0; rack < simulation_.settings.racks; ++rack) setRackPower(rack, on);
}

void MockStorage::setRackPower(uint32_t rack, bool on) {
  for (auto& server : servers_) {
    if (server->rack() != rack) continue;
    if (on)
      server->powerOn();
    else
      server->powerOff();
  }
}

bool MockStorage::survivesRackLoss() const {
  const Settings& settings = simulation_.settings;
  return settings.hasCopies && std::min<size_t>(servers_.size(), settings.racks) >= kCopiesMax;
}

// ---- waiting ----

bool MockStorage::isWhole() {
  for (uint32_t ost = 0; ost < simulation_.settings.mockOsts; ++ost)
    if (!ostAt(ost).lease || !ostAt(ost).areChainsWhole()) return false;
  return true;
}

kj::Promise<void> MockStorage::untilWhole() {
  while (!isWhole()) co_await simulation_.timer.afterDelay(kStoragePollInterval);
}

// As the OSTs of the other racks know it.
bool MockStorage::servesInRack(uint32_t rack) {
  const auto servesThere = [&](const ChainMember& member) {
    return member.serves() && ossOf(member.ost).rack() == rack;
  };
  for (uint32_t ost = 0; ost < simulation_.settings.mockOsts; ++ost) {
    if (ossOf(ost).rack() == rack) continue;
    for (const auto& row : ostAt(ost).rows())
      if (row.find(ost) != nullptr && std::ranges::any_of(row.members, servesThere)) return true;
  }
  return false;
}

kj::Promise<void> MockStorage::untilRackIsDropped(uint32_t rack) {
  while (servesInRack(rack)) co_await simulation_.timer.afterDelay(kStoragePollInterval);
}

size_t MockStorage::countMemberships() {
  size_t count = 0;
  for (uint32_t ost = 0; ost < simulation_.settings.mockOsts; ++ost)
    count += ostAt(ost).rows().size();
  return count;
}

kj::Promise<void> MockStorage::untilChainsAreCreated() {
  for (size_t known = 0; known != countMemberships();) {
    known = countMemberships();
    co_await simulation_.nodeTimer.afterDelay(kChainCreationQuiet);
  }
}

}  // namespace trainfs::load
