#include "library/base/options.h"

#include <algorithm>
#include <optional>

#include "client/options/option_table.h"
#include "trainfs/base/values.h"

namespace trainfs::library {
namespace {

std::string_view withoutSpaces(std::string_view text) {
  constexpr std::string_view kSpaces = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(kSpaces), text.size()));
  return text.substr(0, text.find_last_not_of(kSpaces) + 1);
}

// A mount leaves ro, atime and the mount point to the kernel, so the table does not have them.
std::string parseOne(std::string_view option, Options& options) {
  const size_t equals = option.find('=');
  const std::string name = lowerCase(withoutSpaces(option.substr(0, equals)));
  std::optional<std::string_view> value;
  if (equals != std::string_view::npos) value = withoutSpaces(option.substr(equals + 1));
  if (auto wrong = client::setOption(client::OptionsOf::kLibrary, name, value, options))
    return *wrong;
  const std::string text(value.value_or(""));
  const auto mustBe = [&](const std::string& what) {
    return "option " + name + " must be " + what + ", not '" + text + "'";
  };
  if (name == "mountpoint") {
    if (!text.starts_with('/')) return mustBe("an absolute path");
    options.mountPoint = text;
    return {};
  }
  const bool setsReadOnly = name == "ro" || name == "rw";
  if (!setsReadOnly && name != "atime" && name != "noatime")
    return "unknown option '" + std::string(option) + "'; libtrainfs(3) lists the options";
  const auto isSet = parseBoolean(value.value_or("on"));
  if (!isSet) return mustBe(kBooleanForms);
  (setsReadOnly ? options.readOnly : options.updatesAtime) =
      *isSet == (name == "ro" || name == "atime");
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
