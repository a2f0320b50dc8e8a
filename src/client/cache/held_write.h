// Acknowledged writes that an OST does not have yet: one range within one aligned MiB of an object.
// WriteBack owns it, and changes it through BufferView.
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <vector>

#include "client/base/waiter.h"
#include "client/base/write_buffers.h"
#include "client/oss/data_client.h"

namespace trainfs::client {

class WriteSession;

inline uint64_t objectEndOf(const ObjectExtent& extent) {
  return extent.objectOffsetBytes + extent.lengthBytes;
}

inline bool overlapInObject(const ObjectExtent& one, const ObjectExtent& other) {
  return one.object == other.object && one.objectOffsetBytes < objectEndOf(other) &&
         other.objectOffsetBytes < objectEndOf(one);
}

inline constexpr uint64_t kHeldWindowBytes = WriteBuffers::kBytes;

inline uint64_t heldWindowOf(const ObjectExtent& extent) {
  return extent.objectOffsetBytes / kHeldWindowBytes * kHeldWindowBytes;
}

inline bool shareHeldWindow(const ObjectExtent& one, const ObjectExtent& other) {
  return one.object == other.object && heldWindowOf(one) == heldWindowOf(other);
}

struct HeldWrite {
  enum class State : uint8_t {
    kInherited,  // the predecessor's copy may still reach the OST
    kGathering,  // later writes can join it
    kReady,      // it is sent once no earlier one overlaps it
    kSent,
  };

  ObjectExtent extent;  // without a file offset
  WriteBuffers::Buffer buffer;
  uint64_t rotationBytes = 0;  // see WriteBufferHead
  std::shared_ptr<WriteSession> session;
  Misplaced lost;  // with the session
  uint64_t number = 0;
  State state = State::kGathering;
  bool isGranted = false;
  bool isDurable = false;      // the OSTs sync it before they reply
  bool createsObject = false;  // the layout lists the object only after the reply
  uint64_t chargedBytes = 0;                          // to the space grant
  std::vector<Waiter> awaitedBy = {};  // each goes on with its last reference
  Recorded<ChangeRecord> record = {};                 // ends before the buffer is used again
};
using HeldWrites = std::list<HeldWrite>;  // of one file, oldest first

// From that offset of the object to the end of its window, the memory is contiguous.
inline std::byte* heldMemoryAt(const HeldWrite& write, uint64_t objectOffsetBytes) {
  return write.buffer->data + ((write.rotationBytes + objectOffsetBytes) % kHeldWindowBytes);
}

inline void stopGathering(HeldWrite& write) {
  if (write.state == HeldWrite::State::kGathering) write.state = HeldWrite::State::kReady;
}

}  // namespace trainfs::client
