#include "tfs/find/find_details.h"

#include <dirent.h>
#include <regex.h>
#include <strings.h>

#include <algorithm>
#include <memory>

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
Test makeProject(const std::string& value, const FindContext&) {
  const size_t colon = value.find(':');
  const std::string prefix = colon == std::string::npos ? "" : value.substr(0, colon);
  const bool isUser = prefix == "u" || prefix == "user";
  const bool isGroup = prefix == "g" || prefix == "group";
  const auto id = isUser || isGroup ? parseOwnerId(isUser ? QuotaKind::kUser : QuotaKind::kGroup,
                                                   value.substr(colon + 1))
                                    : parseOwnerId(QuotaKind::kProject, value);
  return id ? onFlags([id](const fsxattr& flags) { return flags.fsx_projid == id; }) : nullptr;
}

Test makeAttrs(const std::string& value, const FindContext&) {
  uint32_t set = 0, clear = 0;
  for (std::string item : splitAtCommas(value)) {
    uint32_t& bits = takeCaret(item) ? clear : set;
    const auto flag = std::ranges::find_if(kNamedFlags, [&item](const NamedFlag& each) {
      return item == std::string(1, each.letter) || strcasecmp(item.c_str(), each.name) == 0;
    });
    if (flag == kNamedFlags.end()) return nullptr;
    bits |= flag->bit;
  }
  if ((set & clear) != 0) return nullptr;
  return onFlags([=](const fsxattr& flags) { return (flags.fsx_xflags & (set | clear)) == set; });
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

Test makeXattr(const std::string& value, const FindContext&) {
  const size_t equals = value.find('=');
  const auto name = std::make_shared<WholePattern>(value.substr(0, equals));
  const auto content = equals == std::string::npos
                           ? nullptr
                           : std::make_shared<WholePattern>(value.substr(equals + 1));
  if (value.empty() || equals == 0 || !name->isValid() || (content && !content->isValid()))
    return nullptr;
  return [name, content](const Candidate& file) -> std::optional<bool> {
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

Test makeMdt(const std::string& value, const FindContext&) {
  const auto wanted = parseIndexList(value, mdtIndex);
  if (wanted.empty()) return nullptr;
  return onAttributes([wanted](const struct stat& file) {
    return std::ranges::count(wanted, InodeId{file.st_ino}.birthMdt()) != 0;
  });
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

Test makeMdtCount(const std::string& value, const FindContext&) {
  const auto bound = parseCountBound(value);
  return bound ? onDirectoryStripes([bound](size_t n) { return bound->admits(n); }) : nullptr;
}

Test makeMdtHash(const std::string& value, const FindContext&) {
  if (value != "none" && value != "xxh3") return nullptr;
  return onDirectoryStripes([isNone = value == "none"](size_t n) { return (n == 0) == isNone; });
}

Test makeBlocks(const std::string& value, const FindContext&) {
  auto bound = parseCountBound(value);
  if (bound) {
    if (bound->limit > UINT64_MAX / 512) return nullptr;
    bound = Bound{bound->sign, bound->limit * 512, 512};
  } else {
    std::string text = value.ends_with('c') ? value.substr(0, value.size() - 1) : value;
    const char sign = takeSign(text);
    bound = parseSizeBound(sign, text);
  }
  if (!bound) return nullptr;
  return onAttributes(
      [bound](const struct stat& file) { return bound->admits(file.st_blocks * 512); });
}

// As in `tfs getstripe --component-count`, a plain layout has no components.
Test makeComponentCount(const std::string& value, const FindContext&) {
  const auto bound = parseCountBound(value);
  if (!bound) return nullptr;
  return onLayout([bound](const Layout& layout) {
    return bound->admits(isComposite(layout) ? layout.components.size() : 0);
  });
}

Test onAnyComponent(std::function<bool(const Component&)> test) {
  return onLayout([test](const Layout& layout) {
    return isComposite(layout) && std::ranges::any_of(layout.components, test);
  });
}

template <uint64_t Component::* Offset>
Test makeComponentOffset(const std::string& value, const FindContext&) {
  std::string text = value == "-1" ? "eof" : value;
  const char sign = takeSign(text);
  const auto bound =
      hasWord("eof EOF", text) ? Bound{sign, kExtentEof} : parseSizeBound(sign, text);
  if (!bound) return nullptr;
  return onAnyComponent([bound](const Component& each) { return bound->admits(each.*Offset); });
}

// No component has any flag of lfs but "init".
Test makeComponentFlags(const std::string& value, const FindContext&) {
  bool withInit = true, withoutInit = true;
  for (std::string item : splitAtCommas(value)) {
    const bool isNegated = takeCaret(item);
    if (item == "init")
      (isNegated ? withInit : withoutInit) = false;
    else if (!hasWord("stale prefer prefrd prefwr offline nosync extension", item))
      return nullptr;
    else if (!isNegated)
      withInit = withoutInit = false;
  }
  return [=](const Candidate& file) {
    return onAnyComponent([&](const Component& component) {
      const bool isInit = component.instantiated() || (component.isOnMdt() && file.type == DT_REG);
      return isInit ? withInit : withoutInit;
    })(file);
  };
}

}  // namespace

MakeTest findDetailTest(const std::string& name) {
  static const std::pair<std::string_view, MakeTest> kDetails[] = {
      {"projid", makeProject},
      {"attrs", makeAttrs},
      {"xattr", makeXattr},
      {"blocks b", makeBlocks},
      {"mdt mdt-index m", makeMdt},
      {"mdt-count T", makeMdtCount},
      {"mdt-hash H", makeMdtHash},
      {"comp-count", makeComponentCount},
      {"comp-start", makeComponentOffset<&Component::startBytes>},
      {"comp-end E", makeComponentOffset<&Component::endBytes>},
      {"comp-flags comp-flag", makeComponentFlags},
  };
  constexpr std::string_view kLong = "component-";
  const std::string wanted = name.starts_with(kLong) ? "comp-" + name.substr(kLong.size()) : name;
  for (const auto& [names, make] : kDetails)
    if (hasWord(names, wanted)) return make;
  return nullptr;
}

}  // namespace trainfs::tfs
