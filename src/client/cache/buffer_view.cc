#include "client/cache/buffer_view.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "client/cache/write_session.h"
#include "striping/layout.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::client {

bool BufferView::mayHold(const PlannedWrite& write, bool mayCreateObjects,
                         const Coherence& coherence) const {
  const auto mayWait = [&](const WritePiece& piece) {
    inode_.mutex.assertHeld();
    const ObjectId& object = piece.extent.object;
    return inode_.isInLayout(object) &&
           (mayCreateObjects || striping::exists(*inode_.layout, object));
  };
  const bool alone =
      inode_.isLent() && inode_.open.since(OpenState::Event::kWrite) == 0 && coherence.mayCache();
  const bool plain = !(inode_.attributes.mode & (S_ISUID | S_ISGID)) && !inode_.losses.untold();
  return alone && plain && std::ranges::all_of(write.pieces, mayWait);
}

bool BufferView::endGathering(uint64_t number) {
  const MutexLock lock(inode_.mutex);
  const auto write = std::ranges::find(inode_.held, number, &HeldWrite::number);
  if (write == inode_.held.end()) return false;
  stopGathering(*write);
  return true;
}

void BufferView::makeLoneWriteDurable(uint64_t bytesMax) {
  const MutexLock lock(inode_.mutex);
  if (inode_.held.size() != 1 || inode_.unsynced.needsSync()) return;
  HeldWrite& write = inode_.held.front();
  if (write.state != HeldWrite::State::kGathering || write.extent.lengthBytes > bytesMax) return;
  write.isDurable = true;
  stopGathering(write);
}

std::vector<HeldWrites::iterator> BufferView::takeReady() {
  const MutexLock lock(inode_.mutex);
  std::vector<HeldWrites::iterator> ready;
  for (auto write = inode_.held.begin(); write != inode_.held.end(); ++write) {
    const auto isInTheWay = [&](const HeldWrite& earlier) {
      return overlapInObject(earlier.extent, write->extent);
    };
    if (write->state != HeldWrite::State::kReady ||
        std::any_of(inode_.held.begin(), write, isInTheWay))
      continue;
    write->state = HeldWrite::State::kSent;
    ready.push_back(write);
  }
  return ready;
}

bool BufferView::awaitOldest(const Waiter& waiter) {
  const MutexLock lock(inode_.mutex);
  if (inode_.held.empty()) return false;
  stopGathering(inode_.held.front());
  std::for_each(inode_.held.begin(), std::prev(inode_.held.end()), stopGathering);
  inode_.held.front().awaitedBy.push_back(waiter);
  return true;
}

void BufferView::awaitAll(const Waiter& waiter) {
  const MutexLock lock(inode_.mutex);
  for (HeldWrite& write : inode_.held) {
    // A lost write only fails, so it needs no fence.
    if (write.state == HeldWrite::State::kInherited && *write.lost)
      write.state = HeldWrite::State::kReady;
    stopGathering(write);
    write.awaitedBy.push_back(waiter);
  }
}

std::vector<Waiter> BufferView::finish(HeldWrites::iterator write,
                                       const Result<Verifiers>& verifiers, BufferedFiles& files) {
  const MutexLock lock(inode_.mutex);
  const ObjectExtent& extent = write->extent;
  if (verifiers) {
    if (!write->isDurable) inode_.noteUnsynced({extent.object, extent.chain}, verifiers->front());
    if (write->createsObject) inode_.noteExisting(extent.object);
  } else {
    spdlog::error("file {:x}: write-back of {} bytes at offset {} of object {} failed: {}",
                  inode_.id.value, extent.lengthBytes, extent.objectOffsetBytes,
                  objectIdHex(extent.object), std::strerror(verifiers.error().code()));
    inode_.losses.add(verifiers.error());
    inode_.unsynced.noteFailure();
  }
  if (write->chargedBytes != 0) write->session->discharge({extent.chain, write->chargedBytes, 1});
  auto waiters = std::exchange(write->awaitedBy, {});
  // The record ends before a later write of the range is sent, or a successor would undo that.
  files.erase(inode_.id, inode_.held, write);
  return waiters;
}

bool BufferView::needsDownOst(DataClient& data) const {
  const MutexLock lock(inode_.mutex);
  return std::ranges::any_of(inode_.held, [&](const HeldWrite& write) {
    return data.isDown(inode_.id.birthMdt(), write.extent.chain);
  });
}

void BufferView::inherit(const InodePtr& self, HeldWrite write, BufferedFiles& files) {
  const MutexLock lock(inode_.mutex);
  files.add(self, inode_.held, std::move(write));
  inode_.held.sort([](const auto& one, const auto& other) { return one.number < other.number; });
}

std::vector<ObjectRef> BufferView::objects() const {
  const MutexLock lock(inode_.mutex);
  std::vector<ObjectRef> objects;
  for (const HeldWrite& write : inode_.held)
    if (std::ranges::count(objects, write.extent.object, &ObjectRef::object) == 0)
      objects.push_back({write.extent.object, write.extent.chain});
  return objects;
}

void BufferView::resumeInherited() {
  const MutexLock lock(inode_.mutex);
  for (HeldWrite& write : inode_.held) {
    if (write.state != HeldWrite::State::kInherited) continue;
    if (write.buffer->head->session.value != write.session->id)
      write.lost = std::make_shared<std::atomic<bool>>(true);
    write.state = HeldWrite::State::kReady;
  }
}

}  // namespace trainfs::client
