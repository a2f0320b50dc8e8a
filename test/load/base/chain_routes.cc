#include "load/base/chain_routes.h"

#include <xxhash.h>

#include <algorithm>
#include <utility>

namespace trainfs::load {

namespace {

constexpr size_t kDecodedUpdatesMax = 256;

}  // namespace

ChainRoutes::ChainRoutes(const std::vector<ChainRow>& rows) {
  routes_.reserve(rows.size());
  for (const auto& row : rows) {
    if (row.isGroup()) continue;  // the load generator reads no encoded files
    Route route{.chain = row.id, .epoch = row.epoch};
    for (const auto& member : row.members)
      if (member.serves()) route.osts.at(route.serving++) = static_cast<uint16_t>(member.ost);
    routes_.push_back(route);
  }
  std::ranges::sort(routes_, {}, &Route::chain);
}

const ChainRoutes::Route* ChainRoutes::find(ChainId chain) const {
  const auto found = std::ranges::lower_bound(routes_, chain, {}, &Route::chain);
  return found != routes_.end() && found->chain == chain ? &*found : nullptr;
}

void ChainRoutes::merge(const ChainRoutes& changed) {
  if (routes_.empty()) {
    routes_ = changed.routes_;
    return;
  }
  auto own = routes_.begin();
  for (const Route& route : changed.routes_) {
    while (own != routes_.end() && own->chain < route.chain) ++own;
    if (own == routes_.end() || own->chain != route.chain)
      own = routes_.insert(own, route);
    else if (own->epoch <= route.epoch)
      *own = route;
  }
}

MapChanges SharedMapDecoder::decode(kj::ArrayPtr<const kj::byte> bytes, ChainRoutes& routes) {
  const uint64_t hash = XXH3_64bits(bytes.begin(), bytes.size());
  auto found = std::ranges::find(recent_, hash, &Decoded::hash);
  if (found == recent_.end()) {
    auto changes = decodeMapChanges(bytes);
    ChainRoutes changed(std::exchange(changes.chains, {}));
    if (recent_.size() == kDecodedUpdatesMax) recent_.pop_back();
    recent_.push_front({hash, std::move(changes), std::move(changed)});
    found = recent_.begin();
  }
  routes.merge(found->routes);
  return found->changes;
}

}  // namespace trainfs::load
