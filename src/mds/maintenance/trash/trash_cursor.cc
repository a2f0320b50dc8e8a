#include "mds/maintenance/trash/trash_cursor.h"

#include "trainfs/base/codec.h"
#include "trainfs/types.h"

namespace trainfs::mds {

std::string encodeTrashCursor(std::span<const TrashPosition> positions) {
  Writer out;
  for (const auto& at : positions)
    out.put(at.mdt).put<uint8_t>(at.phase).put<uint8_t>(at.state).putString(at.name).put(at.number);
  return out.take();
}

std::optional<std::vector<TrashPosition>> decodeTrashCursor(std::string_view bytes) {
  std::vector<TrashPosition> positions;
  for (Reader in(bytes); !in.finished();) {
    const auto mdt = in.get<uint16_t>();
    const auto phase = in.get<uint8_t>(), state = in.get<uint8_t>();
    const auto name = in.getString(kNameBytesMax);
    const auto number = in.get<uint64_t>();
    if (!in.ok() || phase > TrashPosition::kDone || state > TrashPosition::kLeaving ||
        name.find('\0') != std::string_view::npos)
      return std::nullopt;
    // Padding would let the cursor grow beyond its limit as the walk descends.
    if (phase != TrashPosition::kRemoved && !name.empty()) return std::nullopt;
    positions.push_back({mdt, static_cast<TrashPosition::Phase>(phase),
                         static_cast<TrashPosition::State>(state), std::string(name), number});
  }
  return positions;
}

}  // namespace trainfs::mds
