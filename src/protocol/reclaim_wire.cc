#include "protocol/reclaim_wire.h"

namespace trainfs {

void encodeReclaim(const std::optional<Reclaim>& reclaim, rpc::SessionRequest::Builder out) {
  if (!reclaim) return;
  auto lists = out.initReclaim();
  auto delegations = lists.initDelegations(reclaim->delegations.size());
  for (uint32_t i = 0; auto [directory, newest] : reclaim->delegations) {
    delegations[i].setDirectory(directory.value);
    delegations[i++].setNewest(newest.value);
  }
  auto filled = lists.initFilled(reclaim->filled.size());
  for (uint32_t i = 0; auto file : reclaim->filled) filled.set(i++, file.value);
}

std::optional<Reclaim> decodeReclaim(rpc::SessionRequest::Reader in) {
  if (!in.hasReclaim()) return std::nullopt;
  auto delegations = in.getReclaim().getDelegations();
  auto filled = in.getReclaim().getFilled();
  if (delegations.size() > kReclaimedMax || filled.size() > kReclaimedMax) return std::nullopt;
  Reclaim reclaim;
  for (auto each : delegations)
    reclaim.delegations.push_back({{each.getDirectory()}, {each.getNewest()}});
  for (auto file : filled) reclaim.filled.push_back({file});
  return reclaim;
}

}  // namespace trainfs
