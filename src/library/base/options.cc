#include "library/base/options.h"

#include <algorithm>
#include <array>
#include <optional>

#include "trainfs/base/values.h"

namespace trainfs::library {
namespace {

struct Switch {
  std::string_view on, off;
  bool Options::* value;
};
constexpr std::array<Switch, 5> kSwitches{{{"ro", "rw", &Options::readOnly},
                                           {"soft", "hard", &Options::soft},
                                           {"encrypt", "noencrypt", &Options::encrypt},
                                           {"local_reads", "nolocal_reads", &Options::localReads},
                                           {"atime", "noatime", &Options::updatesAtime}}};

struct Number {
  std::string_view name;
  uint32_t Options::* value;
  ValueRange range;
};
constexpr std::array<Number, 5> kNumbers{{
    {"soft_timeout", &Options::softTimeoutSeconds, {1, 86400, ValueUnit::kSeconds}},
    {"connect_timeout", &Options::connectTimeoutSeconds, {1, 86400, ValueUnit::kSeconds}},
    {"data_workers", &Options::dataWorkers, {1, 16}},
    {"readahead_kb", &Options::readaheadKib, {0, 262144, ValueUnit::kKibibytes}},
    {"entry_cache", &Options::entryCache, {0, 1U << 30}},
}};

struct Text {
  std::string_view name;
  std::string Options::* value;
};
constexpr std::array<Text, 4> kTexts{{{"key", &Options::keyFile},
                                      {"node", &Options::node},
                                      {"rack", &Options::rack},
                                      {"mountpoint", &Options::mountPoint}}};

std::string_view withoutSpaces(std::string_view text) {
  constexpr std::string_view kSpaces = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(kSpaces), text.size()));
  return text.substr(0, text.find_last_not_of(kSpaces) + 1);
}

std::string parseOne(std::string_view option, Options& options) {
  const size_t equals = option.find('=');
  const bool hasValue = equals != std::string_view::npos;
  const std::string name = lowerCase(withoutSpaces(option.substr(0, equals)));
  const std::string_view value = hasValue ? withoutSpaces(option.substr(equals + 1)) : "";
  const auto mustBe = [&](const std::string& what) {
    return "option " + name + " must be " + what + ", not '" + std::string(value) + "'";
  };
  for (const Switch& each : kSwitches) {
    if (name != each.on && name != each.off) continue;
    const auto isSet = hasValue ? parseBoolean(value) : std::optional(true);
    if (!isSet) return mustBe(kBooleanForms);
    options.*each.value = *isSet == (name == each.on);
    return {};
  }
  if (const auto* each = std::ranges::find(kNumbers, name, &Number::name); each != kNumbers.end()) {
    const auto number = each->range.parse(value);
    if (!number) return mustBe(each->range.describe());
    options.*each->value = *number;
    return {};
  }
  const auto* text = std::ranges::find(kTexts, name, &Text::name);
  if (text == kTexts.end())
    return "unknown option '" + std::string(option) + "'; libtrainfs(3) lists the options";
  if (value.empty()) return "option " + name + " needs a value";
  if (name == "mountpoint" && !value.starts_with('/')) return mustBe("an absolute path");
  options.*text->value = value;
  return {};
}

}  // namespace

std::string parseOptions(std::string_view source, std::string_view list, Options& options) {
  if (std::max(source.size(), list.size()) > kOptionsBytesMax)
    return "the source and the options must each have at most 65536 bytes";
  if (auto wrong = parseMountSource(std::string(withoutSpaces(source)), options.source);
      !wrong.empty())
    return wrong;
  options.mountPoint = "/mnt/" + options.source.fsname;
  for (const auto& name : options.source.directory) options.mountPoint += "/" + name;
  while (!list.empty()) {
    const size_t end = std::min(list.find(','), list.size());
    const std::string_view option = withoutSpaces(list.substr(0, end));
    if (auto wrong = option.empty() ? "" : parseOne(option, options); !wrong.empty()) return wrong;
    list.remove_prefix(std::min(end + 1, list.size()));
  }
  options.mountPoint.erase(options.mountPoint.find_last_not_of('/') + 1);
  return {};
}

}  // namespace trainfs::library
