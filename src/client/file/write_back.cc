#include "client/file/write_back.h"

#include <algorithm>
#include <cstring>
#include <ranges>

#include "client/file/layout_calls.h"
#include "striping/layout.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::client {

namespace {

using HeldState = HeldWrite::State;

// The two must overlap or be adjacent.
void extendHeldRange(ObjectExtent& extent, const ObjectExtent& added) {
  const uint64_t end = std::max(objectEndOf(extent), objectEndOf(added));
  extent.objectOffsetBytes = std::min(extent.objectOffsetBytes, added.objectOffsetBytes);
  extent.lengthBytes = end - extent.objectOffsetBytes;
}

uint64_t spaceChargeOf(const ObjectExtent& extent) {
  return spaceGrantCost(extent.objectOffsetBytes, extent.lengthBytes);
}

void copyIntoHeld(const HeldWrite& write, const ObjectExtent& segment,
                  std::span<const WritePiece> pieces) {
  for (const WritePiece& piece : pieces) {
    if (!overlapInObject(piece.extent, segment)) continue;
    const uint64_t begin = std::max(piece.extent.objectOffsetBytes, segment.objectOffsetBytes);
    const uint64_t end = std::min(objectEndOf(piece.extent), objectEndOf(segment));
    std::memcpy(heldMemoryAt(write, begin),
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
  if (write.rotationBytes != 0) records->raiseVersion(WriteBufferHead::kVersionOfRotation);
  head->rotationBytes = write.rotationBytes;
  write.record = {records, {head->inode, ChangeRecord::Stage::kBuffered, write.buffer->chunk}};
}

}  // namespace

WriteBack::WriteBack(MdsClient& mds, DataClient& data, Alarms& alarms, RecordFile* records)
    : mds_(mds),
      data_(data),
      alarms_(alarms),
      records_(records),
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
std::vector<WriteBack::Segment> WriteBack::plan(HeldWrites& held,
                                                std::span<const WritePiece> pieces, Mode mode,
                                                const WriteSession& session) {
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
    for (HeldWrite& write : held) {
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

// The largest segment that needs a buffer takes the one in which its data has arrived. The other
// segments are copied out of it, which frees the rest of its window.
void WriteBack::adopt(std::vector<Segment>& segments, std::span<const WritePiece> pieces,
                      const WriteBuffers::Buffer& received) {
  const auto newBytes = [](const Segment& each) {
    return each.target == nullptr ? each.extent.lengthBytes : 0;
  };
  Segment& largest = *std::ranges::max_element(segments, {}, newBytes);
  const ObjectExtent& extent = largest.extent;
  const auto piece = std::ranges::find_if(pieces, [&](const WritePiece& each) {
    return overlapInObject(each.extent, extent) &&
           each.extent.objectOffsetBytes <= extent.objectOffsetBytes &&
           objectEndOf(each.extent) >= objectEndOf(extent);
  });
  if (newBytes(largest) < kAdoptedBytesLeast || piece == pieces.end()) return;
  // Below that level, an older release must be able to take the mount over.
  if (records_ != nullptr && data_.featureLevel() >= kLevelSmallFiles) buffers_->noteLargeWrite();
  if (!received) return;
  const auto position = static_cast<uint64_t>(piece->data.data() - received->data);
  largest.buffer = received;
  largest.rotationBytes = (position - piece->extent.objectOffsetBytes) % kHeldWindowBytes;
  largest.isInPlace = true;
}

bool WriteBack::admit(size_t heldOfFile, std::vector<Segment>& segments, Mode mode,
                      WriteSession& session) {
  const auto added = static_cast<size_t>(std::ranges::count(segments, nullptr, &Segment::target));
  if (heldOfFile + added > kHeldOfFileMax) return false;
  if (mode == Mode::kGather && added != 0 && files_.buffers() + added > kGatheredMax) return false;
  for (Segment& segment : segments) {
    if (segment.target != nullptr || segment.isInPlace) continue;
    segment.buffer = buffers_->take();
    if (!segment.buffer) return false;
  }
  if (mode == Mode::kGather) return true;
  std::vector<WriteSession::Charge> charges;
  charges.reserve(segments.size());
  for (const Segment& segment : segments)
    charges.push_back(
        {segment.extent.chain, spaceChargeOf(segment.extent), segment.buffer ? 1U : 0U});
  return session.charge(charges,
                        files_.buffers() < kHeldPlentyMax ? kHeldOfChainMax : kHeldOfChainLeast);
}

WriteBack::Outcome WriteBack::hold(const InodePtr& inode, HeldWrites& held, const Layout& layout,
                                   std::span<const WritePiece> pieces, Mode mode,
                                   const std::shared_ptr<WriteSession>& session,
                                   const WriteBuffers::Buffer& received) {
  const bool isBehind = mode == Mode::kBehind;
  if (isBehind && !session->hasConsent) return Outcome::kRefused;
  const bool wasIdle = held.empty();
  auto segments = plan(held, pieces, mode, *session);
  adopt(segments, pieces, received);
  if (!admit(held.size(), segments, mode, *session))
    return wasIdle ? Outcome::kRefused : Outcome::kWait;
  // Whole blocks cost the OSTs least. So a rest waits for more if another request leaves anyway.
  const auto fills = [](const Segment& each) {
    return objectEndOf(each.extent) % kHeldWindowBytes == 0;
  };
  const bool awaitsSync = expectsSync_ && segments.size() == 1 &&
                          segments.front().extent.lengthBytes <= kDurablePieceBytesMax;
  const bool leavesAtOnce =
      isBehind && wasIdle && !awaitsSync && std::ranges::none_of(segments, fills);
  for (Segment& segment : segments) {
    HeldWrite& write = segment.target != nullptr
                           ? *segment.target
                           : files_.add(inode, held,
                                        {.extent = segment.extent,
                                         .buffer = std::move(segment.buffer),
                                         .rotationBytes = segment.rotationBytes,
                                         .session = session,
                                         .number = nextNumber_++,
                                         .isGranted = isBehind});
    write.createsObject = !striping::exists(layout, segment.extent.object);
    if (!segment.isInPlace) copyIntoHeld(write, segment.extent, pieces);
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

void WriteBack::linger(const InodePtr& inode, uint64_t number) {
  alarms_.after(kLinger, [this, weak = std::weak_ptr(inode), number] {
    const auto file = weak.lock();
    if (file && BufferView(*file).endGathering(number)) sendReady(file);
  });
}

// ---- sending ----

void WriteBack::sendReady(const InodePtr& inode) {
  for (const Held write : BufferView(*inode).takeReady()) send(inode, write);
}

void WriteBack::afterOldest(const InodePtr& inode, const Waiter& waiter) {
  if (BufferView(*inode).awaitOldest(waiter)) sendReady(inode);
}

void WriteBack::prepareSync(Inode& inode) {
  if (data_.featureLevel() < kLevelSmallFiles) return;
  expectsSync_ = true;
  BufferView(inode).makeLoneWriteDurable(kDurablePieceBytesMax);
}

void WriteBack::flushFor(const InodePtr& inode, const Waiter& waiter) {
  BufferView(*inode).awaitAll(waiter);
  sendReady(inode);
}

void WriteBack::send(const InodePtr& inode, Held write) {
  const ObjectExtent& extent = write->extent;
  const std::span data(heldMemoryAt(*write, extent.objectOffsetBytes), extent.lengthBytes);
  std::vector<WritePiece> pieces{{.extent = extent,
                                  .data = data,
                                  .isGranted = write->isGranted,
                                  .isDurable = write->isDurable}};
  if (expectsSync_ && !write->isDurable && data.size() <= kDurablePieceBytesMax)
    expectsSync_ = false;
  auto renewal =
      write->isGranted ? write->session->beginRenewal(pieces, write->chargedBytes) : nullptr;
  auto done = [this, inode, write, renewal](const Result<Verifiers>& verifiers) {
    if (renewal) write->session->endRenewal(*renewal);
    finish(inode, write, verifiers);
  };
  data_.write(std::move(pieces), std::move(done), {}, write->lost);
}

void WriteBack::finish(const InodePtr& inode, Held write, const Result<Verifiers>& verifiers) {
  // They go on last, and without the lock.
  const auto waiters = BufferView(*inode).finish(write, verifiers, files_);
  sendReady(inode);
}

bool WriteBack::isStuck(Inode& inode) const {
  return BufferView(inode).needsDownOst(data_);
}

// ---- taking over ----

bool WriteBack::inherit(const InodePtr& inode, Recorded<ChangeRecord>& record) {
  auto buffer = buffers_->inherit(*record);
  if (!buffer) return false;
  const WriteBufferHead& head = *buffer->head;
  const ObjectId object{head.inode, head.layoutGeneration, static_cast<uint8_t>(head.component),
                        head.stripe};
  HeldWrite write{.extent = {object, head.chain, head.windowBytes + head.beginBytes,
                             head.endBytes - head.beginBytes},
                  .buffer = std::move(buffer),
                  .rotationBytes = head.rotationBytes,
                  .session = session(inode->id.birthMdt()),
                  .number = head.number,
                  .state = HeldState::kInherited,
                  .isGranted = head.isGranted != 0,
                  .record = std::move(record)};
  BufferView(*inode).inherit(inode, std::move(write), files_);
  return true;
}

// The fence needs an open session, so its ID is known afterwards. The predecessor may have died
// between an eviction and the end of the writes that were lost with it.
void WriteBack::resume(const InodePtr& inode) {
  auto objects = BufferView(*inode).objects();
  if (objects.empty()) return;
  data_.fencePredecessor(std::move(objects), [this, inode] {
    BufferView(*inode).resumeInherited();
    sendReady(inode);
  });
}

}  // namespace trainfs::client
