#include "admin/output/sizes.h"

#include <cstdio>

#include "trainfs/base/values.h"

namespace trainfs::tfs {

bool parseBytes(const std::string& text, uint64_t& bytes) {
  auto parsed = parseSize(text);
  if (parsed) bytes = *parsed;
  return parsed.has_value();
}

bool parseStripeSize(const std::string& text, uint64_t& bytes) {
  if (!parseBytes(text, bytes)) return false;
  if (bytes < 4096) bytes *= 1024;
  return true;
}

std::string formatBytes(uint64_t bytes) {
  if (bytes < 1024) return std::to_string(bytes) + " B";
  const char* prefix = "KMGTPE";
  double scaled = static_cast<double>(bytes) / 1024;
  for (; scaled >= 1024; prefix++) scaled /= 1024;
  char text[16];
  std::snprintf(text, sizeof text, "%.1f %ciB", scaled, *prefix);
  return text;
}

}  // namespace trainfs::tfs
