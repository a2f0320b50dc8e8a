// MapUpdate.changes as a client decodes it: a kj exception, or values that survive a round trip.
#include "protocol/map_update.h"

#include <optional>
#include <string>
#include <vector>

#include "refusal.h"

std::vector<std::string> trainfs::fuzz::seeds() {
  MapChanges delta;
  delta.up = {1, 2};
  delta.upTags = {7, 8};
  delta.down = {3};
  delta.featureLevel = 1;
  MapChanges whole;
  whole.fsname = "trainfs";
  whole.osts = {{1, "uuid", "oss1", {7180, 7181}, 1, true, "node", "rack"}};
  whole.mdts = std::vector<MdtAddress>{{0, {"mds1:7171"}, true}};
  whole.config = ClusterConfig{1, {{"flash", {1}}}, {{"evict-after", 30}}};
  std::vector<std::string> seeds;
  for (auto& changes : {delta, whole}) {
    auto bytes = encodeMapChanges(changes);
    seeds.emplace_back(bytes.begin(), bytes.end());
  }
  return seeds;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using trainfs::fuzz::require;
  std::optional<trainfs::MapChanges> changes;
  trainfs::fuzz::mayRefuse([&] { changes = trainfs::decodeMapChanges(kj::arrayPtr(data, size)); });
  if (!changes) return 0;
  for (auto& ost : changes->osts) require(ost.ports.size() <= trainfs::kOstPortsMax);
  require(changes->upTags.empty() || changes->upTags.size() == changes->up.size());
  require(!changes->mdts || changes->mdts->size() <= trainfs::kMdtsMax);
  // The encoder sends only the first two bytes of the tier rules.
  if (changes->config) changes->config->tierRules = changes->config->tierRules.substr(0, 2);
  // Empty list elements take no space in the input, so the encoding can exceed the size limit.
  trainfs::fuzz::mayRefuse(
      [&] { require(trainfs::decodeMapChanges(trainfs::encodeMapChanges(*changes)) == *changes); });
  return 0;
}
