// Where a walk through the trash is. A cursor is the positions from the top down, one after the
// other, so that those of two MDTs can be joined. It comes from a client, and proves nothing. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace trainfs::mds {

// In one directory. The walk takes its MDTs in ascending order, and the phases on each.
struct TrashPosition {
  static constexpr size_t kFixedBytes = 16;
  enum Phase : uint8_t { kEntering, kStarting, kRemoved, kLive, kDone };
  enum State : uint8_t { kAfter, kInside, kLeaving };  // the entry

  uint16_t mdt = 0;
  Phase phase = kEntering;
  State state = kAfter;
  std::string name = {};  // kRemoved
  uint64_t number = 0;    // kRemoved: the time. kLive: the cookie.
};

std::string encodeTrashCursor(std::span<const TrashPosition> positions);
std::optional<std::vector<TrashPosition>> decodeTrashCursor(std::string_view bytes);

}  // namespace trainfs::mds
