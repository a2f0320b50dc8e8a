#include "tiering/rule_match.h"

#include <fnmatch.h>

#include <algorithm>
#include <bitset>
#include <numeric>
#include <set>

#include "striping/layout.h"

namespace trainfs::tiering {
namespace {

constexpr std::string_view kAnyLevels = "**";
constexpr size_t kSplitsMax = 4;  // the layout needs room for the components of full OSTs

std::vector<std::string> partsOf(std::string_view path) {
  std::vector<std::string> parts;
  while (!path.empty()) {
    const auto part = path.substr(0, path.find('/'));
    if (!part.empty() && part != ".") parts.emplace_back(part);
    path.remove_prefix(std::min(part.size() + 1, path.size()));
  }
  return parts;
}

bool matches(const Rule& rule, const std::string& pattern, const std::string& name) {
  return fnmatch(pattern.c_str(), name.c_str(), rule.ignoreCase ? FNM_CASEFOLD : 0) == 0;
}

// Bit N is set if the first N parts of the pattern can match the directory. A pattern that has
// matched as a whole covers everything below.
using Progress = std::bitset<kPatternDepthMax + 1>;
Progress follow(const Rule& rule, const std::vector<std::string>& pattern,
                const std::vector<std::string>& directory) {
  Progress reached(1);
  for (size_t level = 0;; ++level) {
    for (size_t i = 0; i < pattern.size(); ++i)
      if (reached[i] && pattern[i] == kAnyLevels) reached.set(i + 1);
    if (level == directory.size() || reached[pattern.size()] || reached.none()) return reached;
    Progress next;
    for (size_t i = 0; i < pattern.size(); ++i)
      if (reached[i] && matches(rule, pattern[i], directory[level]))
        next.set(pattern[i] == kAnyLevels ? i : i + 1);
    reached = next;
  }
}

// The offsets at which the matching rule can change, as multiples of the block size.
std::set<uint64_t> boundariesOf(const std::vector<const Rule*>& matching) {
  std::set<uint64_t> boundaries;
  for (const Rule* rule : matching) {
    for (const uint64_t bytes : {rule->minBytes, rule->maxBytes})
      if (bytes != 0 && bytes < kFileBytesMax - kBlockBytes)
        boundaries.insert((bytes + kBlockBytes - 1) / kBlockBytes * kBlockBytes);
  }
  return boundaries;
}

}  // namespace

std::string_view finalName(std::string_view name) {
  constexpr size_t kRsyncSuffixBytes = 7;
  for (const std::string_view mark : {".tmp", ".temp", ".partial", ".part", ".incomplete"}) {
    const size_t at = name.rfind(mark);
    if (at == std::string_view::npos || at == 0) continue;
    const auto rest = name.substr(at + mark.size());
    if (rest.empty() || std::string_view(".-_0123456789").find(rest[0]) != std::string_view::npos)
      return name.substr(0, at);
  }
  if (name.size() > kRsyncSuffixBytes + 1 && name.front() == '.' &&
      name.rfind('.') == name.size() - kRsyncSuffixBytes)
    return name.substr(1, name.size() - kRsyncSuffixBytes - 1);
  return name;
}

DirectoryRules::DirectoryRules(const Rules& rules, const std::optional<std::string>& path) {
  const auto directory = partsOf(path.value_or(""));
  for (const Rule& rule : rules.rules) {
    Candidate candidate{.rule = &rule, .pathMatches = rule.paths.empty()};
    for (size_t i = 0; path && i < rule.paths.size() && !candidate.pathMatches; ++i) {
      auto pattern = partsOf(rule.paths[i]);
      const Progress reached = follow(rule, pattern, directory);
      candidate.pathMatches = reached[pattern.size()];
      const bool isDirectory = rule.paths[i].ends_with('/') || rule.paths[i].ends_with("/**");
      if (!candidate.pathMatches && !isDirectory && reached[pattern.size() - 1])
        candidate.lastParts.push_back(std::move(pattern.back()));
    }
    const bool takesAll = candidate.pathMatches && rule.names.empty() && !rule.hasSize();
    if (candidate.pathMatches || !candidate.lastParts.empty())
      candidates_.push_back(std::move(candidate));
    if (takesAll) break;
  }
}

std::vector<const Rule*> DirectoryRules::matching(std::string_view name) const {
  std::vector<const Rule*> rules;
  if (candidates_.empty()) return rules;
  const std::string given(name), final(finalName(name));
  for (const Candidate& candidate : candidates_) {
    const Rule& rule = *candidate.rule;
    const auto fits = [&](const std::string& pattern) {
      return matches(rule, pattern, given) || (final != given && matches(rule, pattern, final));
    };
    if (!candidate.pathMatches && std::ranges::none_of(candidate.lastParts, fits)) continue;
    if (!rule.names.empty() && std::ranges::none_of(rule.names, fits)) continue;
    rules.push_back(&rule);
    if (!rule.hasSize()) break;
  }
  return rules;
}

bool DirectoryRules::dependsOnName() const {
  return std::ranges::any_of(candidates_, [](const Candidate& candidate) {
    return !candidate.pathMatches || !candidate.rule->names.empty();
  });
}

const Rule* ruleForSize(const std::vector<const Rule*>& matching, uint64_t sizeBytes) {
  for (const Rule* rule : matching)
    if (sizeBytes >= rule->minBytes && sizeBytes <= rule->maxBytes) return rule;
  return nullptr;
}

bool leavesPlacementOpen(const Component& component) {
  return !component.isOnMdt() && component.pool.empty() && component.ostList.empty() &&
         component.stripeOffset == kAnyOst;
}

void applyRules(Layout& layout, const std::vector<const Rule*>& matching,
                std::optional<Tier> otherwise, std::optional<uint64_t> sizeBytes,
                const PerTier<std::string>& pools) {
  const auto poolFrom = [&](uint64_t offsetBytes) {
    const Rule* rule = ruleForSize(matching, sizeBytes.value_or(offsetBytes + 1));
    const auto tier = rule != nullptr ? rule->tier : otherwise;
    return tier ? pools[indexOf(*tier)] : std::string();
  };
  const auto boundaries = sizeBytes ? std::set<uint64_t>() : boundariesOf(matching);
  const size_t most = std::min(layout.components.size() + kSplitsMax, kComponentsMax);
  auto& components = layout.components;
  for (size_t i = 0; i < components.size(); ++i) {
    if (!leavesPlacementOpen(components[i])) continue;
    Component rest = components[i];
    components[i].pool = poolFrom(rest.startBytes);
    const auto split = std::ranges::find_if(boundaries, [&](uint64_t offset) {
      return offset > rest.startBytes && offset < rest.endBytes &&
             poolFrom(offset) != components[i].pool;
    });
    if (split == boundaries.end() || components.size() >= most) continue;
    components[i].endBytes = rest.startBytes = *split;
    components[i].stripeBytes = std::gcd(rest.stripeBytes, *split);
    components.insert(components.begin() + i + 1, std::move(rest));
  }
}

Layout layoutInPool(Layout layout, const std::string& pool) {
  if (layout.isEncoded()) layout = striping::shapeOf(layout);
  // The new pool may have a lower default, and a move by policy must not drop copies.
  uint8_t copies = 0;
  for (const Component& component : layout.components)
    for (const ChainId chain : component.chains)
      if (isReplicated(chain)) copies = std::max(copies, static_cast<uint8_t>(copiesOf(chain)));
  for (Component& component : layout.components) {
    if (component.isOnMdt()) continue;
    component.pool = pool;
    if (component.copies == 0) component.copies = copies;
    for (const ChainId chain : component.chains)
      if (isReplicated(chain))
        component.copies = std::max(component.copies, static_cast<uint8_t>(copiesOf(chain)));
  }
  return striping::shapeOf(layout);
}

}  // namespace trainfs::tiering
