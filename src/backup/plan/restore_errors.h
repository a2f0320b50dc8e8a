// The errors that `restic restore` reports about single entries. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "backup/plan/stored_entries.h"

namespace trainfs::backup {

// The paths that one error can be about, from the root of the manifest.
using ErrorPaths = std::vector<std::string>;

// Reads restic's standard error. Empty: it has failed for another reason too.
std::vector<ErrorPaths> parseRestoreErrors(std::string_view output);

// The entries of a backup that the errors can be about. Nothing: one of them matches no entry.
std::optional<std::set<EntryId>> entriesWithErrors(const StoredEntries& stored, uint32_t backup,
                                                   const std::vector<ErrorPaths>& errors);

}  // namespace trainfs::backup
