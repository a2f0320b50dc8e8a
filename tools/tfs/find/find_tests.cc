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
#include "admin/output/sizes.h"
#include "tfs/find/find_details.h"
#include "tfs/find/find_times.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

// ---- attributes ----

bool makeType(const std::string& value, const FindContext&, Test& test) {
  static const std::map<char, unsigned char> kTypes = {{'b', DT_BLK}, {'c', DT_CHR}, {'d', DT_DIR},
                                                       {'f', DT_REG}, {'l', DT_LNK}, {'p', DT_FIFO},
                                                       {'s', DT_SOCK}};
  if (value.size() != 1 || !kTypes.contains(value[0])) return false;
  test = [type = kTypes.at(value[0])](const Candidate& file) { return file.type == type; };
  return true;
}

template <int kFlags>
bool makeName(const std::string& value, const FindContext&, Test& test) {
  test = [value](const Candidate& file) {
    return fnmatch(value.c_str(), file.name.c_str(), kFlags) == 0;
  };
  return true;
}

bool makeSize(const std::string& value, const FindContext&, Test& test) {
  auto [sign, text] = splitSign(value);
  bool hex = text.starts_with("0x");
  uint64_t scale = 1;
  if (!hex && (text.ends_with("c") || text.ends_with("b"))) {  // as find has them
    scale = text.back() == 'b' ? 512 : 1;
    text.pop_back();
    if (text.find_first_not_of("0123456789") != text.npos) return false;  // 1Mb is no size
  }
  uint64_t limit = 0, unit = 1;
  if (!parseBytes(text, limit) || limit > ~uint64_t{0} / scale) return false;
  size_t letter = text.find_first_of("kKmMgGtTpPeE");
  if (!hex && letter != text.npos) parseBytes("1" + text.substr(letter), unit);
  test = onAttributes([=, sign = sign](const struct stat& file) {
    return compare(static_cast<uint64_t>(file.st_size), sign, limit * scale, unit * scale);
  });
  return true;
}

bool makeUid(const std::string& value, const FindContext&, Test& test) {
  Number id = 0;
  const passwd* entry = getpwnam(value.c_str());
  if (entry != nullptr) id = entry->pw_uid;
  if (entry == nullptr && !parseFindNumber(value, id)) return false;
  test = onAttributes([id](const struct stat& file) { return file.st_uid == id; });
  return true;
}

bool makeGid(const std::string& value, const FindContext&, Test& test) {
  Number id = 0;
  const group* entry = getgrnam(value.c_str());
  if (entry != nullptr) id = entry->gr_gid;
  if (entry == nullptr && !parseFindNumber(value, id)) return false;
  test = onAttributes([id](const struct stat& file) { return file.st_gid == id; });
  return true;
}

bool makeLinks(const std::string& value, const FindContext&, Test& test) {
  auto [sign, text] = splitSign(value);
  Number limit = 0;
  if (!parseFindNumber(text, limit)) return false;
  test = onAttributes(
      [=, sign = sign](const struct stat& file) { return compare(file.st_nlink, sign, limit, 1); });
  return true;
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

bool makePerm(const std::string& value, const FindContext&, Test& test) {
  char kind = value.empty() ? '=' : value[0];
  std::string digits = kind == '-' || kind == '/' ? value.substr(1) : value;
  char* end = nullptr;
  unsigned long mode = std::strtoul(digits.c_str(), &end, 8);
  if (digits.empty() || digits[0] == '-' || mode > 07777) return false;
  if (*end != '\0' && !parseSymbolicMode(digits, mode)) return false;
  test = onAttributes([=](const struct stat& file) {
    unsigned long bits = file.st_mode & 07777;
    if (kind == '-') return (bits & mode) == mode;
    if (kind == '/') return mode == 0 || (bits & mode) != 0;
    return bits == mode;
  });
  return true;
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

bool makeOnlyOn(const std::string& value, const FindContext& context, Test& test) {
  std::vector<uint32_t> wanted;
  if (!parseIndexList(value, context.ostIndex, wanted)) return false;
  test = onStripes([wanted](const Candidate& file, ChainId chain) -> std::optional<bool> {
    const ClusterStatus* status = isReplicated(chain) ? file.cluster() : nullptr;
    auto osts = ostsOf(status, chain);
    if (osts.empty()) return std::nullopt;
    auto isWanted = [&](uint32_t ost) { return std::ranges::count(wanted, ost) != 0; };
    return std::erase_if(osts, isWanted) != 0 &&
           std::ranges::all_of(osts, [&](uint32_t ost) { return isLostOst(*status, ost); });
  });
  return true;
}

bool makeOst(const std::string& value, const FindContext& context, Test& test) {
  std::vector<uint32_t> wanted;
  if (!parseIndexList(value, context.ostIndex, wanted)) return false;
  test = onStripes([wanted](const Candidate& file, ChainId chain) -> std::optional<bool> {
    auto osts = ostsOf(isReplicated(chain) ? file.cluster() : nullptr, chain);
    if (osts.empty()) return std::nullopt;
    return std::ranges::find_first_of(osts, wanted) != osts.end();
  });
  return true;
}

bool makeChain(const std::string& value, const FindContext&, Test& test) {
  auto wanted = parseChainName(value);
  test = onStripes([wanted](const Candidate&, ChainId chain) { return chain == wanted; });
  return wanted.has_value();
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

bool makeCopies(const std::string& value, const FindContext&, Test& test) {
  auto [sign, text] = splitSign(value);
  Number limit = 0;
  if (!parseFindNumber(text, limit)) return false;
  test = [=, sign = sign](const Candidate& file) -> std::optional<bool> {
    if (file.type != DT_REG && file.type != DT_DIR) return false;
    const Layout* layout = file.layout();
    if (layout != nullptr && layout->components.empty()) return false;
    uint32_t copies = layout == nullptr ? 0 : fewestCopies(file, *layout);
    if (copies == 0) return std::nullopt;
    return compare(copies, sign, limit, 1);
  };
  return true;
}

bool makeStripeCount(const std::string& value, const FindContext&, Test& test) {
  auto [sign, text] = splitSign(value);
  Number limit = 0;
  if (value == "-1") {
    sign = '=';
    limit = kStripeCountAll;
  } else if (!parseFindNumber(text, limit)) {
    return false;
  }
  test = onLayout([=, sign = sign](const Layout& layout) {
    return compare(chief(layout).stripeCount, sign, limit, 1);
  });
  return true;
}

bool makeStripeSize(const std::string& value, const FindContext&, Test& test) {
  auto [sign, text] = splitSign(value);
  uint64_t limit = 0;
  if (!parseBytes(text, limit)) return false;
  test = onLayout([=, sign = sign](const Layout& layout) {
    return compare(chief(layout).stripeBytes, sign, limit, 1);
  });
  return true;
}

bool makePool(const std::string& value, const FindContext&, Test& test) {
  test = onLayout([value](const Layout& layout) {
    return std::any_of(layout.components.begin(), layout.components.end(),
                       [&](const Component& component) {
                         return value == "*" ? !component.pool.empty() : component.pool == value;
                       });
  });
  return true;
}

bool makeLayout(const std::string& value, const FindContext&, Test& test) {
  const auto kinds = splitAtCommas(value);
  test = onLayout([kinds](const Layout& layout) {
    return std::ranges::any_of(layout.components, [&](const Component& component) {
      return std::ranges::count(kinds, component.isOnMdt() ? "mdt" : "raid0") != 0;
    });
  });
  // No file is released to an archive.
  return std::ranges::all_of(kinds, [](const std::string& kind) {
    return kind == "raid0" || kind == "mdt" || kind == "released";
  });
}

const std::map<std::string, MakeTest> kTests = {
    {"type", makeType},
    {"t", makeType},
    {"name", makeName<0>},
    {"n", makeName<0>},
    {"iname", makeName<FNM_CASEFOLD>},
    {"size", makeSize},
    {"s", makeSize},
    {"uid", makeUid},
    {"user", makeUid},
    {"u", makeUid},
    {"U", makeUid},
    {"gid", makeGid},
    {"group", makeGid},
    {"g", makeGid},
    {"G", makeGid},
    {"links", makeLinks},
    {"perm", makePerm},
    {"ost", makeOst},
    {"obd", makeOst},
    {"O", makeOst},
    {"stripe-index", makeOst},
    {"i", makeOst},
    {"only-on", makeOnlyOn},
    {"chain", makeChain},
    {"copies", makeCopies},
    {"mirror-count", makeCopies},
    {"N", makeCopies},
    {"stripe-count", makeStripeCount},
    {"c", makeStripeCount},
    {"stripe-size", makeStripeSize},
    {"S", makeStripeSize},
    {"pool", makePool},
    {"layout", makeLayout},
    {"L", makeLayout},
};

}  // namespace

Signed splitSign(const std::string& text) {
  bool sign = !text.empty() && (text[0] == '+' || text[0] == '-');
  return sign ? Signed{text[0], text.substr(1)} : Signed{'=', text};
}

bool parseFindNumber(const std::string& text, Number& number) {
  auto parsed = parseUnsigned(text);
  number = parsed.value_or(0);
  return parsed && text[0] != '+';
}

std::vector<std::string> splitAtCommas(const std::string& text) {
  std::vector<std::string> items;
  for (size_t begin = 0; begin <= text.size(); begin += items.back().size() + 1)
    items.push_back(text.substr(begin, text.find(',', begin) - begin));
  return items;
}

bool parseIndexList(const std::string& text,
                    const std::function<std::optional<uint32_t>(const std::string&)>& indexOfName,
                    std::vector<uint32_t>& indexes) {
  for (const std::string& item : splitAtCommas(text)) {
    const size_t dash = item.find('-');
    Number first = 0, last = 0;
    if (parseFindNumber(item.substr(0, dash), first) &&
        parseFindNumber(dash == item.npos ? item : item.substr(dash + 1), last)) {
      if (first > last || last >= kSingleOstChains || indexes.size() > kSingleOstChains)
        return false;
      for (; first <= last; first++) indexes.push_back(static_cast<uint32_t>(first));
    } else if (auto named = indexOfName(item)) {
      indexes.push_back(*named);
    } else {
      return false;
    }
  }
  return true;
}

// Counts whole units, as find and lfs do, the last one begun included: 1 byte is 1M.
bool compare(uint64_t value, char sign, uint64_t limit, uint64_t unit) {
  if (sign == '+') return value > limit;
  if (sign == '-') return limit >= unit && value <= limit - unit;
  return value <= limit && limit - value < unit;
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
  return onStripes([](const Candidate& file, ChainId chain) -> std::optional<bool> {
    const ClusterStatus* status = file.cluster();
    auto osts = ostsOf(status, chain);
    if (status == nullptr || osts.empty()) return std::nullopt;
    return std::ranges::all_of(osts, [&](uint32_t ost) { return isLostOst(*status, ost); });
  });
}

MakeTest findTest(const std::string& name) {
  auto found = kTests.find(name);
  if (found != kTests.end()) return found->second;
  auto make = findTimeTest(name);
  return make ? make : findDetailTest(name);
}

}  // namespace trainfs::tfs
