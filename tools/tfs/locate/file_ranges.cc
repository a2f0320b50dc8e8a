#include "tfs/locate/file_ranges.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "striping/layout.h"
#include "tfs/access/parity_groups.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::tfs {
namespace {

std::vector<Copy> servingCopies(const ClusterStatus& status, ChainId chain) {
  std::vector<Copy> copies;
  if (!isReplicated(chain)) {
    if (const auto* ost = findOst(status, chain.value); ost != nullptr && ost->active)
      copies.push_back({.ost = ost->index, .node = ost->node, .rack = ost->rack});
  } else if (const auto* row = findChain(status, chain)) {
    copies = copiesIn(status, *row);
    std::erase_if(copies, [](const Copy& copy) { return !copy.serves; });
  }
  return copies;
}

std::string copiesText(const std::vector<Copy>& copies) {
  std::string text;
  for (const Copy& copy : copies) {
    if (!text.empty()) text += ", ";
    text += copy.node.empty() ? fmt::format("OST {}", copy.ost) : printable(copy.node);
    if (!copy.rack.empty()) text += " (" + printable(copy.rack) + ")";
  }
  return text.empty() ? "no copy is available" : text;
}

LocatedStripe locateStripe(uint32_t index, uint64_t bytes, ChainId chain,
                           const ClusterStatus& status) {
  if (!isParityGroup(chain))
    return {.index = index, .bytes = bytes, .copies = servingCopies(status, chain)};
  auto holders = fragmentHolders(status, chain);
  std::erase_if(holders, [](const Copy& each) { return !each.serves; });
  return {.index = index, .bytes = bytes, .code = codeOf(chain), .fragments = std::move(holders)};
}

std::string stripeText(const LocatedStripe& stripe) {
  if (!stripe.code) return copiesText(stripe.copies);
  std::string text = "encoded as " + codeName(stripe.code) + ", so no node is local";
  for (const Copy& copy : stripe.fragments) {
    const uint32_t fragment = copy.fragment.value_or(0);
    const std::string part =
        fragment < stripe.code.data
            ? fmt::format("MiB {} of every {}", fragment, uint32_t{stripe.code.data})
            : "parity";
    text += fmt::format("\n      fragment {} ({}): OST {}", fragment, part, copy.ost);
    if (!copy.node.empty()) text += " on " + copiesText({copy});
  }
  return text;
}

void addFragmentsJson(const LocatedStripe& stripe, nlohmann::json& shown) {
  shown["parity"] = codeName(stripe.code);
  shown["unit_size"] = kParityUnitBytes;
  shown["fragments"] = nlohmann::json::array();
  for (const Copy& copy : stripe.fragments)
    shown["fragments"].push_back({{"fragment", copy.fragment.value_or(0)},
                                  {"ost", copy.ost},
                                  {"node", copy.node},
                                  {"rack", copy.rack}});
}

nlohmann::json rangeJson(const LocatedRange& range) {
  constexpr std::array<const char*, 4> kKindNames = {"ost", "mdt", "hole", "released"};
  std::set<std::string> nodes, racks;
  auto stripes = nlohmann::json::array();
  for (const auto& stripe : range.stripes) {
    auto copies = nlohmann::json::array();
    for (const Copy& copy : stripe.copies) {
      copies.push_back({{"ost", copy.ost}, {"node", copy.node}, {"rack", copy.rack}});
      if (!copy.node.empty()) nodes.insert(copy.node);
      if (!copy.rack.empty()) racks.insert(copy.rack);
    }
    stripes.push_back(
        {{"index", stripe.index}, {"bytes", stripe.bytes}, {"copies", std::move(copies)}});
    if (stripe.code) addFragmentsJson(stripe, stripes.back());
  }
  return {{"start", range.startBytes},
          {"end", range.endBytes},
          {"kind", kKindNames[static_cast<size_t>(range.kind)]},
          {"nodes", nodes},
          {"racks", racks},
          {"stripe_size", range.stripeBytes},
          {"stripe_count", range.stripeCount},
          {"stripes", std::move(stripes)}};
}

}  // namespace

uint64_t LocatedFile::storedBytes() const {
  uint64_t bytes = 0;
  for (const auto& range : ranges) {
    if (range.kind == LocatedRange::Kind::kMdt || range.kind == LocatedRange::Kind::kReleased)
      bytes += range.endBytes - range.startBytes;
    for (const auto& stripe : range.stripes) bytes += stripe.bytes;
  }
  return bytes;
}

LocatedFile locateFile(std::string path, uint64_t sizeBytes, const Layout& layout,
                       const ClusterStatus& status) {
  LocatedFile file{.path = std::move(path), .sizeBytes = sizeBytes};
  if (layout.released) {
    file.ranges.push_back({LocatedRange::Kind::kReleased, 0, sizeBytes});
    return file;
  }
  uint64_t reached = 0;
  for (size_t number = 0; number < layout.components.size() && reached < sizeBytes; ++number) {
    const Component& component = layout.components[number];
    LocatedRange range{.startBytes = reached, .endBytes = std::min(component.endBytes, sizeBytes)};
    reached = range.endBytes;
    for (uint32_t stripe = 0; stripe < component.chains.size(); ++stripe) {
      if (stripe < component.exists.size() && !component.exists[stripe]) continue;
      if (const uint64_t bytes = striping::objectSize(layout, number, stripe, sizeBytes))
        range.stripes.push_back(locateStripe(stripe, bytes, component.chains[stripe], status));
    }
    if (range.stripes.empty()) {
      range.kind = component.isOnMdt() ? LocatedRange::Kind::kMdt : LocatedRange::Kind::kHole;
    } else {
      range.stripeBytes = component.stripeBytes;
      range.stripeCount = component.chains.size();
    }
    file.ranges.push_back(std::move(range));
  }
  if (reached < sizeBytes) file.ranges.push_back({LocatedRange::Kind::kHole, reached, sizeBytes});
  return file;
}

std::string locatedText(const LocatedFile& file) {
  std::string text = fmt::format("{}: {}\n", printable(file.path), formatBytes(file.sizeBytes));
  for (const auto& range : file.ranges) {
    text += fmt::format("  [{}, {}): ", range.startBytes, range.endBytes);
    if (range.kind == LocatedRange::Kind::kReleased) {
      text += "released: only in a bucket\n";
    } else if (range.kind != LocatedRange::Kind::kOst) {
      text += range.kind == LocatedRange::Kind::kMdt ? "on the MDT\n" : "hole\n";
    } else if (range.stripes.front().bytes == range.endBytes - range.startBytes) {
      text += stripeText(range.stripes.front()) + "\n";
    } else {
      text += fmt::format("{} stripes, stripe size {}\n", range.stripeCount,
                          formatBytes(range.stripeBytes));
      for (const auto& stripe : range.stripes)
        text += fmt::format("    stripe {}, {}: {}\n", stripe.index, formatBytes(stripe.bytes),
                            stripeText(stripe));
    }
  }
  return text;
}

std::string locatedJson(const LocatedFile& file) {
  auto ranges = nlohmann::json::array();
  for (const auto& range : file.ranges) ranges.push_back(rangeJson(range));
  return jsonLine({{"path", file.path}, {"size", file.sizeBytes}, {"ranges", std::move(ranges)}});
}

}  // namespace trainfs::tfs
