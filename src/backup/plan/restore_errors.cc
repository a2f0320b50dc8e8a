#include "backup/plan/restore_errors.h"

#include <algorithm>
#include <map>

namespace trainfs::backup {

// restic's JSON would garble names that are not UTF-8. Its text is "ignoring error for PATH: WHY",
// and a path can contain a colon, so each possible end of the path counts. If a path imitates a
// whole message, the number of errors is wrong.
std::vector<ErrorPaths> parseRestoreErrors(std::string_view output) {
  constexpr std::string_view kMarker = "ignoring error for /", kSummary = "Fatal: There were ";
  constexpr std::string_view kRoot = "data";
  std::vector<ErrorPaths> errors;
  for (size_t at = output.find(kMarker); at != std::string_view::npos;) {
    const size_t begin = at + kMarker.size();
    at = output.find(kMarker, begin);
    auto text = output.substr(begin, at - begin);
    if (!text.starts_with(kRoot)) return {};
    text.remove_prefix(kRoot.size());
    auto& paths = errors.emplace_back();
    if (text.starts_with(": ")) paths.emplace_back();
    if (!text.starts_with('/')) continue;
    for (size_t end = text.find(": "); end != std::string_view::npos;
         end = text.find(": ", end + 1))
      paths.emplace_back(text.substr(1, end - 1));
  }
  const size_t summary = output.rfind(kSummary);
  if (summary == std::string_view::npos ||
      !output.substr(summary + kSummary.size()).starts_with(std::to_string(errors.size()) + " "))
    return {};
  return errors;
}

std::optional<std::set<EntryId>> entriesWithErrors(const StoredEntries& stored, uint32_t backup,
                                                   const std::vector<ErrorPaths>& errors) {
  std::set<EntryId> entries;
  if (errors.empty()) return entries;
  std::map<std::string_view, bool> isEntry;
  for (const auto& paths : errors)
    for (const auto& path : paths) isEntry[path] = false;
  for (const auto id : stored.manifests()[backup].entries) {
    const auto found = isEntry.find(stored.pathOf(id));
    if (found == isEntry.end()) continue;
    found->second = true;
    entries.insert(id);
  }
  for (const auto& paths : errors)
    if (std::ranges::none_of(paths, [&](const auto& path) { return isEntry.at(path); }))
      return std::nullopt;
  return entries;
}

}  // namespace trainfs::backup
