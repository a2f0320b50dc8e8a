// The chains and OSTs that one client with a partial cluster map uses. The ID of an OST is its
// index, as in a layout. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "mds/cluster/map/map_history.h"

namespace trainfs::mds {

class MapInterest {
 public:
  // A client that uses more gets the whole map, whose updates are encoded once for all clients.
  static constexpr size_t kEntriesMax = 2048;

  // The ID need not exist yet. Does nothing once isTooLarge().
  void add(uint32_t id);
  size_t size() const { return ids_.size(); }
  bool isTooLarge() const { return ids_.size() > kEntriesMax; }
  bool hasUnsent() const { return !unsent_.empty() || isTooLarge(); }

  // What was added since the last call or has changed after `version`, with the members of those
  // chains. Nothing if that and the rest of the map are unchanged. Version 0 gives all of it.
  std::optional<MapChanges> takeChanges(const MapHistory& history, uint64_t version);

 private:
  bool insert(uint32_t id);

  std::vector<uint32_t> ids_;  // ascending
  std::vector<uint32_t> unsent_;
};

}  // namespace trainfs::mds
