// What the simulated clients keep of the chain table. A real mount decodes the whole table and
// stores it in a megabyte, which thousands of clients in one thread cannot afford. Pure.
#pragma once

#include <kj/common.h>

#include <array>
#include <cstdint>
#include <deque>
#include <vector>

#include "protocol/map_update.h"
#include "trainfs/protocol/chain.h"

namespace trainfs::load {

// The serving members of the chains that one client knows.
class ChainRoutes {
 public:
  struct Route {
    ChainId chain;
    uint32_t epoch = 0;
    uint16_t serving = 0;
    std::array<uint16_t, kChainMembersMax> osts{};  // the head first
  };

  ChainRoutes() = default;
  explicit ChainRoutes(const std::vector<ChainRow>& rows);

  // Null: the client has no row of the chain.
  const Route* find(ChainId chain) const;
  // Takes each route unless it has one of a later epoch.
  void merge(const ChainRoutes& changed);

 private:
  std::vector<Route> routes_;  // by ascending chain
};

// The MDS sends the same bytes to most mounts, so one decodes them for all.
class SharedMapDecoder {
 public:
  // The chains go into `routes` instead of the result. Throws as decodeMapChanges() does.
  MapChanges decode(kj::ArrayPtr<const kj::byte> bytes, ChainRoutes& routes);

 private:
  struct Decoded {
    uint64_t hash = 0;  // of the bytes
    MapChanges changes;
    ChainRoutes routes;
  };
  std::deque<Decoded> recent_;  // the newest first
};

}  // namespace trainfs::load
