#include "tfs/find/find_details.h"

#include <dirent.h>
#include <regex.h>
#include <strings.h>

#include <algorithm>
#include <map>
#include <memory>

#include "admin/output/sizes.h"
#include "admin/services/quota_owner.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

bool takeCaret(std::string& item) {
  const bool has = item.starts_with('^');
  if (has) item.erase(0, 1);
  return has;
}

Test onFlags(std::function<bool(const fsxattr&)> test) {
  return [test](const Candidate& file) -> std::optional<bool> {
    const fsxattr* flags = file.flags();
    if (flags == nullptr) return std::nullopt;
    return test(*flags);
  };
}

// A project, or "u:NAME" and "g:NAME" for the project with the number of a user or group.
bool makeProject(const std::string& value, const FindContext&, Test& test) {
  const size_t colon = value.find(':');
  const std::string prefix = colon == std::string::npos ? "" : value.substr(0, colon);
  const bool isUser = prefix == "u" || prefix == "user";
  const bool isGroup = prefix == "g" || prefix == "group";
  const auto id = isUser || isGroup ? parseOwnerId(isUser ? QuotaKind::kUser : QuotaKind::kGroup,
                                                   value.substr(colon + 1))
                                    : parseOwnerId(QuotaKind::kProject, value);
  test = onFlags([id](const fsxattr& flags) { return flags.fsx_projid == id; });
  return id.has_value();
}

bool makeAttrs(const std::string& value, const FindContext&, Test& test) {
  uint32_t set = 0, clear = 0;
  for (std::string item : splitAtCommas(value)) {
    uint32_t& bits = takeCaret(item) ? clear : set;
    const auto flag = std::ranges::find_if(kNamedFlags, [&item](const NamedFlag& each) {
      return item == std::string(1, each.letter) || strcasecmp(item.c_str(), each.name) == 0;
    });
    if (flag == kNamedFlags.end()) return false;
    bits |= flag->bit;
  }
  test = onFlags([=](const fsxattr& flags) { return (flags.fsx_xflags & (set | clear)) == set; });
  return (set & clear) == 0;
}

// A POSIX extended regular expression that must match a whole text.
class WholePattern {
 public:
  explicit WholePattern(const std::string& text)
      : isValid_(regcomp(&compiled_, text.c_str(), REG_EXTENDED) == 0) {}
  ~WholePattern() {
    if (isValid_) regfree(&compiled_);
  }
  WholePattern(const WholePattern&) = delete;
  WholePattern& operator=(const WholePattern&) = delete;

  bool isValid() const { return isValid_; }
  bool matches(std::string text) const {
    if (text.ends_with('\0')) text.pop_back();  // as in SELinux labels
    regmatch_t match{};
    return regexec(&compiled_, text.c_str(), 1, &match, 0) == 0 && match.rm_so == 0 &&
           match.rm_eo == std::ssize(text);
  }

 private:
  regex_t compiled_{};
  bool isValid_;
};

bool makeXattr(const std::string& value, const FindContext&, Test& test) {
  const size_t equals = value.find('=');
  const auto name = std::make_shared<WholePattern>(value.substr(0, equals));
  const auto content = equals == std::string::npos
                           ? nullptr
                           : std::make_shared<WholePattern>(value.substr(equals + 1));
  test = [name, content](const Candidate& file) -> std::optional<bool> {
    const auto names = file.xattrNames();
    if (!names) return std::nullopt;
    for (const std::string& each : *names) {
      if (!name->matches(each)) continue;
      if (content == nullptr) return true;
      const auto text = file.xattr(each);
      if (!text) return std::nullopt;
      if (content->matches(*text)) return true;
    }
    return false;
  };
  return !value.empty() && equals != 0 && name->isValid() &&
         (content == nullptr || content->isValid());
}

// "MDT0001", "trainfs-MDT0001" or "trainfs-MDT0001_UUID".
std::optional<uint32_t> mdtIndex(std::string name) {
  if (name.ends_with("_UUID")) name.resize(name.size() - 5);
  const size_t at = name.rfind("MDT");
  if (at == std::string::npos || (at != 0 && name[at - 1] != '-')) return std::nullopt;
  const auto index = parseUnsigned("0x" + name.substr(at + 3));
  if (!index || *index > UINT16_MAX) return std::nullopt;
  return static_cast<uint32_t>(*index);
}

bool makeMdt(const std::string& value, const FindContext&, Test& test) {
  std::vector<uint32_t> wanted;
  if (!parseIndexList(value, mdtIndex, wanted)) return false;
  test = onAttributes([wanted](const struct stat& file) {
    return std::ranges::count(wanted, InodeId{file.st_ino}.birthMdt()) != 0;
  });
  return true;
}

// As in `tfs getdirstripe`, a directory on one MDT has no stripes.
Test onDirectoryStripes(std::function<bool(size_t)> test) {
  return [test](const Candidate& file) -> std::optional<bool> {
    if (file.type != DT_DIR) return std::nullopt;
    const auto mdts = file.mdts();
    if (mdts.empty()) return std::nullopt;
    return test(mdts.size() == 1 ? 0 : mdts.size());
  };
}

bool makeMdtCount(const std::string& value, const FindContext&, Test& test) {
  const Signed wanted = splitSign(value);
  Number limit = 0;
  if (!parseFindNumber(wanted.text, limit)) return false;
  test = onDirectoryStripes([=](size_t count) { return compare(count, wanted.sign, limit, 1); });
  return true;
}

bool makeMdtHash(const std::string& value, const FindContext&, Test& test) {
  test = onDirectoryStripes([isNone = value == "none"](size_t n) { return (n == 0) == isNone; });
  return value == "none" || value == "xxh3";
}

// A size whose suffix is also the unit of the comparison.
bool parseSizeInUnits(const std::string& text, uint64_t& bytes, uint64_t& unitBytes) {
  const size_t letter =
      text.starts_with("0x") ? std::string::npos : text.find_first_of("kKmMgGtTpPeE");
  return parseBytes(text, bytes) &&
         (letter == std::string::npos || parseBytes("1" + text.substr(letter), unitBytes));
}

bool makeBlocks(const std::string& value, const FindContext&, Test& test) {
  Signed wanted = splitSign(value);
  uint64_t limit = 0, unit = 1;
  if (Number count = 0; parseFindNumber(wanted.text, count)) {
    if (count > UINT64_MAX / 512) return false;
    unit = 512;
    limit = count * unit;
  } else {
    if (wanted.text.ends_with('c')) wanted.text.pop_back();
    if (!parseSizeInUnits(wanted.text, limit, unit)) return false;
  }
  test = onAttributes([=, sign = wanted.sign](const struct stat& file) {
    return compare(static_cast<uint64_t>(file.st_blocks) * 512, sign, limit, unit);
  });
  return true;
}

bool isPlainLayout(const Layout& layout) {
  return layout.components.size() == 1 && layout.components[0].endBytes == kExtentEof;
}

// As in `tfs getstripe --component-count`, a plain layout has no components.
bool makeComponentCount(const std::string& value, const FindContext&, Test& test) {
  const Signed wanted = splitSign(value);
  Number limit = 0;
  if (!parseFindNumber(wanted.text, limit)) return false;
  test = onLayout([=](const Layout& layout) {
    return compare(isPlainLayout(layout) ? 0 : layout.components.size(), wanted.sign, limit, 1);
  });
  return true;
}

Test onAnyComponent(std::function<bool(const Component&)> test) {
  return onLayout([test](const Layout& layout) {
    return !isPlainLayout(layout) && std::ranges::any_of(layout.components, test);
  });
}

template <uint64_t Component::* Offset>
bool makeComponentOffset(const std::string& value, const FindContext&, Test& test) {
  Signed wanted = value == "-1" ? Signed{'=', "eof"} : splitSign(value);
  uint64_t limit = kExtentEof, unit = 1;
  if (wanted.text != "eof" && wanted.text != "EOF" && !parseSizeInUnits(wanted.text, limit, unit))
    return false;
  test = onAnyComponent([=, sign = wanted.sign](const Component& component) {
    return compare(component.*Offset, sign, limit, unit);
  });
  return true;
}

// No component has any flag of lfs but "init".
bool makeComponentFlags(const std::string& value, const FindContext&, Test& test) {
  const auto unused = splitAtCommas("stale,prefer,prefrd,prefwr,offline,nosync,extension");
  bool withInit = true, withoutInit = true;
  for (std::string item : splitAtCommas(value)) {
    const bool isNegated = takeCaret(item);
    if (item == "init")
      (isNegated ? withInit : withoutInit) = false;
    else if (std::ranges::count(unused, item) == 0)
      return false;
    else if (!isNegated)
      withInit = withoutInit = false;
  }
  test = [=](const Candidate& file) {
    return onAnyComponent([&](const Component& component) {
      const bool isInit = component.instantiated() || (component.isOnMdt() && file.type == DT_REG);
      return isInit ? withInit : withoutInit;
    })(file);
  };
  return true;
}

}  // namespace

MakeTest findDetailTest(const std::string& name) {
  static const std::map<std::string, MakeTest> kDetails = {
      {"projid", makeProject},
      {"attrs", makeAttrs},
      {"xattr", makeXattr},
      {"blocks", makeBlocks},
      {"b", makeBlocks},
      {"mdt", makeMdt},
      {"mdt-index", makeMdt},
      {"m", makeMdt},
      {"mdt-count", makeMdtCount},
      {"T", makeMdtCount},
      {"mdt-hash", makeMdtHash},
      {"H", makeMdtHash},
      {"comp-count", makeComponentCount},
      {"comp-start", makeComponentOffset<&Component::startBytes>},
      {"comp-end", makeComponentOffset<&Component::endBytes>},
      {"E", makeComponentOffset<&Component::endBytes>},
      {"comp-flags", makeComponentFlags},
      {"comp-flag", makeComponentFlags}};
  constexpr std::string_view kLong = "component-";
  const auto found =
      kDetails.find(name.starts_with(kLong) ? "comp-" + name.substr(kLong.size()) : name);
  return found == kDetails.end() ? nullptr : found->second;
}

}  // namespace trainfs::tfs
