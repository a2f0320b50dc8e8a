// The serving members of the chains that one simulated client knows. The real ReplicaTable takes
// a megabyte for 1,000 OSTs, which thousands of clients in one process cannot afford. Pure.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <vector>

#include "trainfs/protocol/chain.h"

namespace trainfs::load {

class ChainRoutes {
 public:
  struct Route {
    ChainId chain;
    uint32_t epoch = 0;
    uint16_t serving = 0;
    std::array<uint16_t, kChainMembersMax> osts{};  // the head first
  };

  // Null: the client has no row of the chain.
  const Route* find(ChainId chain) const {
    const auto found = std::ranges::lower_bound(routes_, chain, {}, &Route::chain);
    return found != routes_.end() && found->chain == chain ? &*found : nullptr;
  }

  void take(const std::vector<ChainRow>& rows) {
    if (routes_.empty()) routes_.reserve(rows.size());
    for (const auto& row : rows) {
      auto route = std::ranges::lower_bound(routes_, row.id, {}, &Route::chain);
      if (route == routes_.end() || route->chain != row.id) route = routes_.insert(route, Route{});
      if (row.epoch < route->epoch) continue;
      *route = {.chain = row.id, .epoch = row.epoch};
      for (const auto& member : row.members)
        if (member.serves()) route->osts.at(route->serving++) = static_cast<uint16_t>(member.ost);
    }
  }

 private:
  std::vector<Route> routes_;  // by ascending chain
};

}  // namespace trainfs::load
