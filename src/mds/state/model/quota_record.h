// Quotas as plain values, and their bytes (docs/formats/mdt.md).
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace trainfs::mds {

// Whose: of a number of each kind, except project 0, which stands for none. Values are wire and
// record format.
enum class QuotaKind : uint8_t { kUser, kGroup, kProject };
inline constexpr QuotaKind kQuotaKinds[] = {QuotaKind::kUser, QuotaKind::kGroup,
                                            QuotaKind::kProject};
struct QuotaOwner {
  QuotaKind kind = QuotaKind::kUser;
  uint32_t id = 0;
  auto operator<=>(const QuotaOwner&) const = default;
};

struct QuotaOf {
  uint64_t used = 0;
  uint64_t soft = 0, hard = 0;  // 0: no limit
  // While more than `soft` is used: seconds since 1970, when that begins to be refused. Else 0.
  int64_t graceEnds = 0;
  uint64_t elsewhere = 0;  // used on other MDTs as well, as they told last
  uint64_t all() const { return used + elsewhere; }
  bool hasLimits() const { return soft != 0 || hard != 0; }
  bool isZero() const { return used == 0 && !hasLimits(); }
};
struct Quota {
  uint32_t id = 0;
  QuotaOf bytes, inodes;
  bool hasLimits() const { return bytes.hasLimits() || inodes.hasLimits(); }
};
using Quotas = std::map<QuotaOwner, Quota>;
struct UsedElsewhere {
  uint32_t id = 0;
  uint64_t bytes = 0, inodes = 0;
};
std::string encodeQuota(const Quota& quota);
Quota decodeQuota(uint32_t id, std::string_view bytes);  // throws, see records.h

// How long more than a soft limit may be used, from when it is exceeded.
struct QuotaGrace {
  uint64_t bytesSeconds = 7 * 24 * 3600, inodesSeconds = 7 * 24 * 3600;
};
inline constexpr uint64_t kQuotaGraceSecondsMax = UINT32_MAX;
std::string encodeQuotaGrace(const QuotaGrace& grace);
QuotaGrace decodeQuotaGrace(std::string_view bytes);

}  // namespace trainfs::mds
