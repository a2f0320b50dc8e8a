// The entry `quotas` of a backup (docs/formats/backup.md). Pure.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace trainfs::backup {

struct SavedLimits {
  uint32_t id = 0;
  uint64_t softBytes = 0, hardBytes = 0, softInodes = 0, hardInodes = 0;  // 0: no limit
  friend bool operator==(const SavedLimits&, const SavedLimits&) = default;
};

struct SavedQuotaKind {
  uint64_t graceBytesSeconds = 0, graceInodesSeconds = 0;
  std::vector<SavedLimits> limits;
  friend bool operator==(const SavedQuotaKind&, const SavedQuotaKind&) = default;
};

using SavedQuotas = std::array<SavedQuotaKind, 3>;  // of users, groups and projects

inline constexpr size_t kQuotaTextBytesMax = size_t{256} << 20;

std::string formatSavedQuotas(const SavedQuotas& quotas);
// Accepts only what formatSavedQuotas() writes.
std::optional<SavedQuotas> parseSavedQuotas(const std::string& text);

}  // namespace trainfs::backup
