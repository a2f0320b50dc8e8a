#include "client/file/write_back.h"

#include <algorithm>
#include <cstring>
#include <ranges>

#include "client/file/layout_calls.h"
#include "striping/layout.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::client {

namespace {

using HeldState = HeldWrite::State;
constexpr uint64_t kHeldWindowBytes = WriteBack::kHeldBytesMax;

uint64_t heldWindowOf(const ObjectExtent& extent) {
  return extent.objectOffsetBytes / kHeldWindowBytes * kHeldWindowBytes;
}

bool shareHeldWindow(const ObjectExtent& one, const ObjectExtent& other) {
  return one.object == other.object && heldWindowOf(one) == heldWindowOf(other);
}

// The two must overlap or be adjacent.
void extendHeldRange(ObjectExtent& extent, const ObjectExtent& added) {
  const uint64_t end = std::max(objectEndOf(extent), objectEndOf(added));
  extent.objectOffsetBytes = std::min(extent.objectOffsetBytes, added.objectOffsetBytes);
  extent.lengthBytes = end - extent.objectOffsetBytes;
}

uint64_t spaceChargeOf(const ObjectExtent& extent) {
  return spaceGrantCost(extent.objectOffsetBytes, extent.lengthBytes);
}

void stopGathering(HeldWrite& write) {
  if (write.state == HeldState::kGathering) write.state = HeldState::kReady;
}

void copyIntoHeld(const HeldWrite& write, const ObjectExtent& segment,
                  std::span<const WritePiece> pieces) {
  for (const WritePiece& piece : pieces) {
    if (!overlapInObject(piece.extent, segment)) continue;
    const uint64_t begin = std::max(piece.extent.objectOffsetBytes, segment.objectOffsetBytes);
    const uint64_t end = std::min(objectEndOf(piece.extent), objectEndOf(segment));
    std::memcpy(write.buffer->data + (begin % kHeldWindowBytes),
                piece.data.data() + (begin - piece.extent.objectOffsetBytes), end - begin);
  }
}

// The process can die at any point, so this follows the copy, and the record comes last.
void recordHeld(HeldWrite& write, RecordFile* records) {
  WriteBufferHead* head = write.buffer->head;
  if (head == nullptr) return;
  const ObjectExtent& extent = write.extent;
  const auto begin = static_cast<uint32_t>(extent.objectOffsetBytes % kHeldWindowBytes);
  const auto end = static_cast<uint32_t>(begin + extent.lengthBytes);
  std::atomic_ref(head->beginBytes).store(begin, std::memory_order_release);
  std::atomic_ref(head->endBytes).store(end, std::memory_order_release);
  if (write.record) return;
  head->generation = records->generation();
  head->isGranted = write.isGranted ? 1 : 0;
  head->session = {write.session->id};
  head->number = write.number;
  head->inode = extent.object.inode;
  head->layoutGeneration = extent.object.generation;
  head->component = extent.object.component;
  head->stripe = extent.object.stripe;
  head->chain = extent.chain;
  head->windowBytes = heldWindowOf(extent);
  write.record = {records, {head->inode, ChangeRecord::Stage::kBuffered, write.buffer->chunk}};
}

}  // namespace

WriteBack::WriteBack(MdsClient& mds, DataClient& data, Alarms& alarms, RecordFile* records)
    : mds_(mds),
      data_(data),
      alarms_(alarms),
      buffers_(std::make_shared<WriteBuffers>(records)),
      nextNumber_(RecordFile::firstNumber(records)) {}

// ---- sessions ----

std::shared_ptr<WriteSession> WriteBack::session(uint16_t mdt) {
  const MutexLock lock(mutex_);
  auto& found = sessions_[mdt];
  if (!found) found = std::make_shared<WriteSession>();
  return found;
}

void WriteBack::prepare(uint16_t mdt) {
  if (!mds_.writesBehind()) return;
  const auto asking = session(mdt);
  if (!asking->beginConsentRequest()) return;
  announceBufferedWrites(mds_, mdt,
                         [asking](Status given) { asking->endConsentRequest(given.ok()); });
}

void WriteBack::lose(uint16_t mdt) {
  const MutexLock lock(mutex_);
  if (auto former = sessions_.extract(mdt)) former.mapped()->lost = true;
}

// ---- taking writes ----

// A segment may join only the newest buffer of its window, or it could overtake another write.
std::vector<WriteBack::Segment> WriteBack::plan(Inode& inode, std::span<const WritePiece> pieces,
                                                Mode mode, const WriteSession& session) {
  std::vector<Segment> segments;
  for (const WritePiece& piece : pieces) {
    ObjectExtent part{piece.extent.object, piece.extent.chain, piece.extent.objectOffsetBytes};
    const uint64_t end = objectEndOf(piece.extent);
    for (; part.objectOffsetBytes < end; part.objectOffsetBytes += part.lengthBytes) {
      part.lengthBytes =
          std::min(end, heldWindowOf(part) + kHeldWindowBytes) - part.objectOffsetBytes;
      // The pieces of one write are adjacent within an object.
      const auto same = std::ranges::find_if(
          segments, [&](const Segment& each) { return shareHeldWindow(each.extent, part); });
      if (same == segments.end())
        segments.push_back({part});
      else
        extendHeldRange(same->extent, part);
    }
  }
  for (Segment& segment : segments) {
    for (HeldWrite& write : inode.held) {
      if (!shareHeldWindow(write.extent, segment.extent)) continue;
      const bool joins = write.state == HeldState::kGathering && write.session.get() == &session &&
                         write.isGranted == (mode == Mode::kBehind) &&
                         segment.extent.objectOffsetBytes <= objectEndOf(write.extent) &&
                         write.extent.objectOffsetBytes <= objectEndOf(segment.extent);
      segment.target = joins ? &write : nullptr;
    }
  }
  return segments;
}

bool WriteBack::admit(size_t heldOfFile, std::vector<Segment>& segments, Mode mode,
                      WriteSession& session) {
  const auto added = static_cast<size_t>(std::ranges::count(segments, nullptr, &Segment::target));
  if (heldOfFile + added > kHeldOfFileMax) return false;
  if (mode == Mode::kGather && added != 0 && held_ + added > kGatheredMax) return false;
  for (Segment& segment : segments) {
    if (segment.target != nullptr) continue;
    segment.buffer = buffers_->take();
    if (!segment.buffer) return false;
  }
  if (mode == Mode::kGather) return true;
  std::vector<WriteSession::Charge> charges;
  charges.reserve(segments.size());
  for (const Segment& segment : segments)
    charges.push_back(
        {segment.extent.chain, spaceChargeOf(segment.extent), segment.buffer ? 1U : 0U});
  return session.charge(charges, held_ < kHeldPlentyMax ? kHeldOfChainMax : kHeldOfChainLeast);
}

WriteBack::Outcome WriteBack::hold(const InodePtr& inode, std::span<const WritePiece> pieces,
                                   Mode mode, const std::shared_ptr<WriteSession>& session) {
  const bool isBehind = mode == Mode::kBehind;
  if (isBehind && !session->hasConsent) return Outcome::kRefused;
  const bool wasIdle = inode->held.empty();
  auto segments = plan(*inode, pieces, mode, *session);
  if (!admit(inode->held.size(), segments, mode, *session))
    return wasIdle ? Outcome::kRefused : Outcome::kWait;
  // Whole blocks cost the OSTs least. So a rest waits for more if another request leaves anyway.
  const auto fills = [](const Segment& each) {
    return objectEndOf(each.extent) % kHeldWindowBytes == 0;
  };
  const bool leavesAtOnce = isBehind && wasIdle && std::ranges::none_of(segments, fills);
  for (Segment& segment : segments) {
    HeldWrite& write = segment.target != nullptr
                           ? *segment.target
                           : add(inode, {.extent = segment.extent,
                                         .buffer = std::move(segment.buffer),
                                         .session = session,
                                         .number = nextNumber_++,
                                         .isGranted = isBehind});
    const ObjectId& object = segment.extent.object;
    write.createsObject = inode->isInLayout(object) && !striping::exists(*inode->layout, object);
    copyIntoHeld(write, segment.extent, pieces);
    extendHeldRange(write.extent, segment.extent);
    recordHeld(write, inode->records);
    if (isBehind) write.chargedBytes += spaceChargeOf(segment.extent);
    if (leavesAtOnce || fills(segment))
      stopGathering(write);
    else if (isBehind && segment.target == nullptr)
      linger(inode, write.number);
  }
  return Outcome::kHeld;
}

HeldWrite& WriteBack::add(const InodePtr& inode, HeldWrite write) {
  for (HeldWrite& earlier : inode->held)
    if (shareHeldWindow(earlier.extent, write.extent)) stopGathering(earlier);
  write.lost = {write.session, &write.session->lost};
  ++held_;
  if (inode->held.empty()) {
    const MutexLock lock(mutex_);
    bufferedFiles_[inode->id] = inode;
  }
  return inode->held.emplace_back(std::move(write));
}

void WriteBack::linger(const InodePtr& inode, uint64_t number) {
  alarms_.after(kLinger, [this, weak = std::weak_ptr(inode), number] {
    const auto file = weak.lock();
    if (!file) return;
    {
      const MutexLock lock(file->mutex);
      const auto write = std::ranges::find(file->held, number, &HeldWrite::number);
      if (write == file->held.end()) return;
      stopGathering(*write);
    }
    sendReady(file);
  });
}

// ---- sending ----

void WriteBack::sendReady(const InodePtr& inode) {
  std::vector<Held> ready;
  {
    const MutexLock lock(inode->mutex);
    for (auto write = inode->held.begin(); write != inode->held.end(); ++write) {
      const auto isInTheWay = [&](const HeldWrite& earlier) {
        return overlapInObject(earlier.extent, write->extent);
      };
      if (write->state != HeldState::kReady || std::any_of(inode->held.begin(), write, isInTheWay))
        continue;
      write->state = HeldState::kSent;
      ready.push_back(write);
    }
  }
  for (const Held write : ready) send(inode, write);
}

// The newest buffer goes on gathering, because the waiting write probably continues it.
void WriteBack::afterOldest(const InodePtr& inode, const Waiter& waiter) {
  {
    const MutexLock lock(inode->mutex);
    if (inode->held.empty()) return;
    stopGathering(inode->held.front());
    std::for_each(inode->held.begin(), std::prev(inode->held.end()), stopGathering);
    inode->held.front().awaitedBy.push_back(waiter);
  }
  sendReady(inode);
}

void WriteBack::flushFor(const InodePtr& inode, const Waiter& waiter) {
  {
    const MutexLock lock(inode->mutex);
    for (HeldWrite& write : inode->held) {
      // A lost write only fails, so it needs no fence.
      if (write.state == HeldState::kInherited && *write.lost) write.state = HeldState::kReady;
      stopGathering(write);
      write.awaitedBy.push_back(waiter);
    }
  }
  sendReady(inode);
}

void WriteBack::send(const InodePtr& inode, Held write) {
  const ObjectExtent& extent = write->extent;
  const std::span data(write->buffer->data + (extent.objectOffsetBytes % kHeldWindowBytes),
                       extent.lengthBytes);
  std::vector<WritePiece> pieces{{.extent = extent, .data = data, .isGranted = write->isGranted}};
  auto renewal =
      write->isGranted ? write->session->beginRenewal(pieces, write->chargedBytes) : nullptr;
  auto done = [this, inode, write, renewal](const Result<Verifiers>& verifiers) {
    if (renewal) write->session->endRenewal(*renewal);
    finish(inode, write, verifiers);
  };
  data_.write(std::move(pieces), std::move(done), {}, write->lost);
}

void WriteBack::finish(const InodePtr& inode, Held write, const Result<Verifiers>& verifiers) {
  std::vector<Waiter> waiters;  // they go on last, and without the lock
  {
    const MutexLock lock(inode->mutex);
    const ObjectExtent& extent = write->extent;
    if (verifiers) {
      inode->noteUnsynced({extent.object, extent.chain}, verifiers->front());
      if (write->createsObject) inode->noteExisting(extent.object);
    } else {
      spdlog::error("file {:x}: write-back of {} bytes at offset {} of object {} failed: {}",
                    inode->id.value, extent.lengthBytes, extent.objectOffsetBytes,
                    objectIdHex(extent.object), std::strerror(verifiers.error().code()));
      inode->losses.add(verifiers.error());
      inode->unsynced.noteFailure();
    }
    if (write->chargedBytes != 0) write->session->discharge({extent.chain, write->chargedBytes, 1});
    waiters.swap(write->awaitedBy);
    // The record ends before a later write of the range is sent, or a successor would undo that.
    inode->held.erase(write);
    --held_;
    if (inode->held.empty()) {
      const MutexLock inner(mutex_);
      bufferedFiles_.erase(inode->id);
    }
  }
  sendReady(inode);
}

bool WriteBack::isStuck(Inode& inode) const {
  const MutexLock lock(inode.mutex);
  return std::ranges::any_of(inode.held, [&](const HeldWrite& write) {
    return data_.isDown(inode.id.birthMdt(), write.extent.chain);
  });
}

std::vector<InodePtr> WriteBack::bufferedFiles() {
  std::vector<InodePtr> files;
  if (isEmpty()) return files;
  const MutexLock lock(mutex_);
  for (const auto& [id, weak] : bufferedFiles_)
    if (auto file = weak.lock()) files.push_back(std::move(file));
  return files;
}

// ---- taking over ----

bool WriteBack::inherit(const InodePtr& inode, Recorded<ChangeRecord>& record) {
  auto buffer = buffers_->inherit(*record);
  if (!buffer) return false;
  const WriteBufferHead& head = *buffer->head;
  const ObjectId object{head.inode, head.layoutGeneration, static_cast<uint8_t>(head.component),
                        head.stripe};
  const MutexLock lock(inode->mutex);
  add(inode, {.extent = {object, head.chain, head.windowBytes + head.beginBytes,
                         head.endBytes - head.beginBytes},
              .buffer = std::move(buffer),
              .session = session(inode->id.birthMdt()),
              .number = head.number,
              .state = HeldState::kInherited,
              .isGranted = head.isGranted != 0,
              .record = std::move(record)});
  inode->held.sort([](const auto& one, const auto& other) { return one.number < other.number; });
  return true;
}

// The fence needs an open session, so its ID is known afterwards. The predecessor may have died
// between an eviction and the end of the writes that were lost with it.
void WriteBack::resume(const InodePtr& inode) {
  std::vector<ObjectRef> objects;
  {
    const MutexLock lock(inode->mutex);
    for (const HeldWrite& write : inode->held)
      if (std::ranges::count(objects, write.extent.object, &ObjectRef::object) == 0)
        objects.push_back({write.extent.object, write.extent.chain});
  }
  if (objects.empty()) return;
  data_.fencePredecessor(std::move(objects), [this, inode] {
    {
      const MutexLock lock(inode->mutex);
      for (HeldWrite& write : inode->held) {
        if (write.state != HeldState::kInherited) continue;
        if (write.buffer->head->session.value != write.session->id)
          write.lost = std::make_shared<std::atomic<bool>>(true);
        write.state = HeldState::kReady;
      }
    }
    sendReady(inode);
  });
}

}  // namespace trainfs::client
