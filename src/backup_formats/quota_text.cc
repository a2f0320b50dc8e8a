#include "backup_formats/quota_text.h"

#include <algorithm>
#include <sstream>
#include <string_view>

namespace trainfs::backup {
namespace {

constexpr const char* kQuotaTextHeader = "trainfs quotas 1";
constexpr std::array<std::string_view, 3> kSavedKindNames = {"user", "group", "project"};

}  // namespace

std::string formatSavedQuotas(const SavedQuotas& quotas) {
  std::ostringstream out;
  out << kQuotaTextHeader << '\n';
  for (size_t kind = 0; kind < quotas.size(); ++kind) {
    out << "grace " << kSavedKindNames[kind] << ' ' << quotas[kind].graceBytesSeconds << ' '
        << quotas[kind].graceInodesSeconds << '\n';
    for (const auto& each : quotas[kind].limits)
      out << "limit " << kSavedKindNames[kind] << ' ' << each.id << ' ' << each.softBytes << ' '
          << each.hardBytes << ' ' << each.softInodes << ' ' << each.hardInodes << '\n';
  }
  return out.str();
}

std::optional<SavedQuotas> parseSavedQuotas(const std::string& text) {
  SavedQuotas quotas;
  std::istringstream in(text);
  std::string word;
  std::getline(in, word);
  for (std::string name; in >> word >> name;) {
    const size_t index = std::ranges::find(kSavedKindNames, name) - kSavedKindNames.begin();
    if (index == quotas.size()) return std::nullopt;
    auto& kind = quotas[index];
    if (word == "grace") {
      in >> kind.graceBytesSeconds >> kind.graceInodesSeconds;
    } else {
      auto& each = kind.limits.emplace_back();
      in >> each.id >> each.softBytes >> each.hardBytes >> each.softInodes >> each.hardInodes;
    }
  }
  if (formatSavedQuotas(quotas) != text) return std::nullopt;
  return quotas;
}

}  // namespace trainfs::backup
