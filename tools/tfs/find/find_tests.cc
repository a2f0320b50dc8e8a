#include "tfs/find/find_tests.h"

#include <dirent.h>
#include <fnmatch.h>
#include <grp.h>
#include <pwd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <map>

#include "admin/cluster/chains.h"
#include "admin/cluster/file_systems.h"
#include "admin/cluster/groups.h"
#include "admin/output/sizes.h"
#include "striping/layout.h"
#include "tfs/find/find_details.h"
#include "tfs/find/find_times.h"
#include "tfs/find/lost_objects.h"
#include "tiering/parity_rule.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

// ---- attributes ----

Test makeType(const std::string& value, const FindContext&) {
  const size_t type = value.size() == 1 && value != "?" ? kTypeLetters.find(value) : value.npos;
  if (type == value.npos) return nullptr;
  return [type](const Candidate& file) { return file.type == type; };
}

template <int kFlags>
Test makeName(const std::string& value, const FindContext&) {
  return [value](const Candidate& file) {
    return fnmatch(value.c_str(), file.name.c_str(), kFlags) == 0;
  };
}

Test makeSize(const std::string& value, const FindContext&) {
  std::string text = value;
  const char sign = takeSign(text);
  uint64_t scale = 1;
  if (!text.starts_with("0x") && (text.ends_with("c") || text.ends_with("b"))) {  // as in find
    scale = text.back() == 'b' ? 512 : 1;
    text.pop_back();
    if (text.find_first_not_of("0123456789") != text.npos) return nullptr;  // 1Mb is no size
  }
  const auto size = parseSizeBound(sign, text);
  if (!size || size->limit > UINT64_MAX / scale) return nullptr;
  const Bound bound{sign, size->limit * scale, size->unit * scale};
  return onAttributes([bound](const struct stat& file) { return bound.admits(file.st_size); });
}

Test makeUid(const std::string& value, const FindContext&) {
  const passwd* entry = getpwnam(value.c_str());
  const auto id = entry != nullptr ? entry->pw_uid : parseFindNumber(value);
  return id ? onAttributes([id](const struct stat& file) { return file.st_uid == id; }) : nullptr;
}

Test makeGid(const std::string& value, const FindContext&) {
  const group* entry = getgrnam(value.c_str());
  const auto id = entry != nullptr ? entry->gr_gid : parseFindNumber(value);
  return id ? onAttributes([id](const struct stat& file) { return file.st_gid == id; }) : nullptr;
}

Test makeLinks(const std::string& value, const FindContext&) {
  const auto bound = parseCountBound(value);
  if (!bound) return nullptr;
  return onAttributes([bound](const struct stat& file) { return bound->admits(file.st_nlink); });
}

// "u+w" or "ug=rw,o=r", applied to no permissions.
bool parseSymbolicMode(const std::string& text, unsigned long& mode) {
  static const std::map<char, unsigned long> kBits = {
      {'u', 04700}, {'g', 02070}, {'o', 01007}, {'a', 07777}, {'r', 0444},
      {'w', 0222},  {'x', 0111},  {'s', 06000}, {'t', 01000}};
  for (const std::string& clause : splitAtCommas(text)) {
    const size_t sign = clause.find_first_not_of("ugoa");
    if (sign == clause.npos || (clause[sign] != '+' && clause[sign] != '=') ||
        clause.find_first_not_of("rwxst", sign + 1) != clause.npos)
      return false;
    unsigned long who = sign == 0 ? 07777 : 0, what = 0;
    for (size_t i = 0; i < clause.size(); i++)
      if (i != sign) (i < sign ? who : what) |= kBits.at(clause[i]);
    mode = (clause[sign] == '=' ? mode & ~who : mode) | (who & what);
  }
  return true;
}

Test makePerm(const std::string& value, const FindContext&) {
  char kind = value.empty() ? '=' : value[0];
  std::string digits = kind == '-' || kind == '/' ? value.substr(1) : value;
  char* end = nullptr;
  unsigned long mode = std::strtoul(digits.c_str(), &end, 8);
  if (digits.empty() || digits[0] == '-' || mode > 07777) return nullptr;
  if (*end != '\0' && !parseSymbolicMode(digits, mode)) return nullptr;
  return onAttributes([=](const struct stat& file) {
    unsigned long bits = file.st_mode & 07777;
    if (kind == '-') return (bits & mode) == mode;
    if (kind == '/') return mode == 0 || (bits & mode) != 0;
    return bits == mode;
  });
}

// ---- layouts ----

// Matches if `test` holds for any stripe.
Test onStripes(std::function<std::optional<bool>(const Candidate&, ChainId)> test) {
  return [test](const Candidate& file) -> std::optional<bool> {
    if (file.type != DT_REG) return false;
    const Layout* layout = file.layout();
    if (layout == nullptr) return std::nullopt;
    for (const Component& component : layout->components)
      for (ChainId chain : component.chains)
        if (auto matched = test(file, chain); !matched || *matched) return matched;
    return false;
  };
}

bool isLostOst(const ClusterStatus& status, uint32_t index) {
  const TargetStatus* ost = findOst(status, index);
  return ost != nullptr && isLost(status, *ost);
}

// True if too few fragments are left without the lost OSTs and those of `gone`.
bool isUndecodable(const ClusterStatus& status, ChainId group, const std::vector<uint32_t>& gone) {
  const ChainRow* row = findChain(status, group);
  return row != nullptr && isBeyondRepair(status, *row, {gone.begin(), gone.end()});
}

Test makeOnlyOn(const std::string& value, const FindContext& context) {
  const auto wanted = parseIndexList(value, context.ostIndex);
  if (wanted.empty()) return nullptr;
  return onStripes([wanted](const Candidate& file, ChainId chain) -> std::optional<bool> {
    const ClusterStatus* status = isReplicated(chain) ? file.cluster() : nullptr;
    auto osts = ostsOf(status, chain);
    if (osts.empty()) return std::nullopt;
    auto isWanted = [&](uint32_t ost) { return std::ranges::count(wanted, ost) != 0; };
    if (isParityGroup(chain))
      return std::ranges::any_of(osts, isWanted) && isUndecodable(*status, chain, wanted);
    return std::erase_if(osts, isWanted) != 0 &&
           std::ranges::all_of(osts, [&](uint32_t ost) { return isLostOst(*status, ost); });
  });
}

Test makeOst(const std::string& value, const FindContext& context) {
  const auto wanted = parseIndexList(value, context.ostIndex);
  if (wanted.empty()) return nullptr;
  return onStripes([wanted](const Candidate& file, ChainId chain) -> std::optional<bool> {
    auto osts = ostsOf(isReplicated(chain) ? file.cluster() : nullptr, chain);
    if (osts.empty()) return std::nullopt;
    return std::ranges::find_first_of(osts, wanted) != osts.end();
  });
}

Test makeChain(const std::string& value, const FindContext&) {
  const auto wanted = parseChainName(value);
  if (!wanted) return nullptr;
  return onStripes([wanted](const Candidate&, ChainId chain) { return chain == wanted; });
}

// The fewest copies of any stripe; without stripes, the copies that the first would get. 0: unknown.
uint32_t fewestCopies(const Candidate& file, const Layout& layout) {
  uint32_t fewest = 0;
  for (const Component& component : layout.components)
    for (ChainId chain : component.chains)
      if (fewest == 0 || copiesOf(chain) < fewest) fewest = copiesOf(chain);
  if (fewest != 0) return fewest;
  auto first = std::ranges::find_if_not(layout.components, &Component::isOnMdt);
  if (first == layout.components.end()) return 0;
  return copiesOfComponent(first->copies == 0 ? file.cluster() : nullptr, *first);
}

Test makeCopies(const std::string& value, const FindContext&) {
  const auto bound = parseCountBound(value);
  if (!bound) return nullptr;
  return [bound](const Candidate& file) -> std::optional<bool> {
    if (file.type != DT_REG && file.type != DT_DIR) return false;
    const Layout* layout = file.layout();
    if (layout != nullptr && layout->components.empty()) return false;
    uint32_t copies = layout == nullptr ? 0 : fewestCopies(file, *layout);
    if (copies == 0) return std::nullopt;
    return bound->admits(copies);
  };
}

Test makeParity(const std::string& value, const FindContext&) {
  const auto code = tiering::parseCodeChoice(value);
  if (!code) return nullptr;
  return [code](const Candidate& file) -> std::optional<bool> {
    if (file.type != DT_REG && file.type != DT_DIR) return false;
    const Layout* layout = file.layout();
    if (layout == nullptr) return std::nullopt;
    return *code == (file.type == DT_DIR ? layout->parity : layout->code);
  };
}

Test makeStripeCount(const std::string& value, const FindContext&) {
  const auto bound = value == "-1" ? Bound{'=', kStripeCountAll} : parseCountBound(value);
  if (!bound) return nullptr;
  return onLayout(
      [bound](const Layout& layout) { return bound->admits(chief(layout).stripeCount); });
}

Test makeStripeSize(const std::string& value, const FindContext&) {
  std::string text = value;
  Bound bound{takeSign(text)};
  if (!parseBytes(text, bound.limit)) return nullptr;
  return onLayout(
      [bound](const Layout& layout) { return bound.admits(chief(layout).stripeBytes); });
}

Test makePool(const std::string& value, const FindContext&) {
  return onLayout([value](const Layout& layout) {
    return std::ranges::any_of(layout.components, [&](const Component& component) {
      return value == "*" ? !component.pool.empty() : component.pool == value;
    });
  });
}

Test makeLayout(const std::string& value, const FindContext&) {
  const auto kinds = splitAtCommas(value);
  for (const std::string& kind : kinds)
    if (!hasWord("raid0 mdt released", kind)) return nullptr;
  return onLayout([kinds](const Layout& layout) {
    if (layout.released) return std::ranges::count(kinds, "released") != 0;
    return std::ranges::any_of(layout.components, [&](const Component& component) {
      return std::ranges::count(kinds, component.isOnMdt() ? "mdt" : "raid0") != 0;
    });
  });
}

// Each test with all its names.
const std::pair<std::string_view, MakeTest> kTests[] = {
    {"type t", makeType},
    {"name n", makeName<0>},
    {"iname", makeName<FNM_CASEFOLD>},
    {"size s", makeSize},
    {"uid user u U", makeUid},
    {"gid group g G", makeGid},
    {"links", makeLinks},
    {"perm", makePerm},
    {"ost obd O stripe-index i", makeOst},
    {"only-on", makeOnlyOn},
    {"chain", makeChain},
    {"copies mirror-count N", makeCopies},
    {"parity", makeParity},
    {"stripe-count c", makeStripeCount},
    {"stripe-size S", makeStripeSize},
    {"pool", makePool},
    {"layout L", makeLayout},
};

}  // namespace

std::optional<uint64_t> parseFindNumber(const std::string& text) {
  return text.starts_with('+') ? std::nullopt : parseUnsigned(text);
}

std::optional<Bound> parseCountBound(std::string text) {
  const char sign = takeSign(text);
  const auto limit = parseFindNumber(text);
  return limit ? std::optional(Bound{sign, *limit}) : std::nullopt;
}

std::optional<Bound> parseSizeBound(char sign, const std::string& text) {
  Bound bound{sign};
  if (!parseBytes(text, bound.limit)) return std::nullopt;
  const size_t letter = text.starts_with("0x") ? text.npos : text.find_first_of("kKmMgGtTpPeE");
  if (letter != text.npos) parseBytes("1" + text.substr(letter), bound.unit);
  return bound;
}

std::vector<uint32_t> parseIndexList(
    const std::string& text,
    const std::function<std::optional<uint32_t>(const std::string&)>& indexOfName) {
  std::vector<uint32_t> indexes;
  for (const std::string& item : splitAtCommas(text)) {
    const size_t dash = item.find('-');
    const auto first = parseFindNumber(item.substr(0, dash));
    const auto last = dash == item.npos ? first : parseFindNumber(item.substr(dash + 1));
    if (first && last) {
      if (*first > *last || *last >= kSingleOstChains || indexes.size() > kSingleOstChains)
        return {};
      for (uint32_t index = *first; index <= *last; index++) indexes.push_back(index);
    } else if (auto named = indexOfName(item)) {
      indexes.push_back(*named);
    } else {
      return {};
    }
  }
  return indexes;
}

Test onAttributes(std::function<bool(const struct stat&)> test) {
  return [test](const Candidate& file) -> std::optional<bool> {
    const struct stat* attributes = file.attributes();
    if (attributes == nullptr) return std::nullopt;
    return test(*attributes);
  };
}

Test onLayout(std::function<bool(const Layout&)> test) {
  return [test](const Candidate& file) -> std::optional<bool> {
    if (file.type != DT_REG && file.type != DT_DIR) return false;
    const Layout* layout = file.layout();
    if (layout == nullptr) return std::nullopt;
    return !layout->components.empty() && test(*layout);
  };
}

// The component that counts: as in lfs the last that has objects, else the first.
const Component& chief(const Layout& layout) {
  for (auto component = layout.components.rbegin(); component != layout.components.rend();
       ++component)
    if (component->instantiated()) return *component;
  return layout.components.front();
}

Test emptiness() {
  return [](const Candidate& file) -> std::optional<bool> {
    if (file.type == DT_DIR) return file.empty();
    if (file.type != DT_REG) return false;
    const struct stat* attributes = file.attributes();
    if (attributes == nullptr) return std::nullopt;
    return attributes->st_size == 0;
  };
}

Test lostData() {
  auto byRows = onStripes([](const Candidate& file, ChainId chain) -> std::optional<bool> {
    const ClusterStatus* status = file.cluster();
    auto osts = ostsOf(status, chain);
    if (status == nullptr || osts.empty()) return std::nullopt;
    if (isParityGroup(chain)) return isUndecodable(*status, chain, {});
    return std::ranges::all_of(osts, [&](uint32_t ost) { return isLostOst(*status, ost); });
  });
  return [byRows](const Candidate& file) -> std::optional<bool> {
    const auto isGone = byRows(file);
    if (isGone != false || file.type != DT_REG) return isGone;
    const Layout* layout = file.layout();
    if (!striping::anyExists(*layout)) return false;
    return hasLostObject(file, *layout, *file.cluster());
  };
}

MakeTest findTest(const std::string& name) {
  for (const auto& [names, make] : kTests)
    if (hasWord(names, name)) return make;
  auto make = findTimeTest(name);
  return make ? make : findDetailTest(name);
}

}  // namespace trainfs::tfs
