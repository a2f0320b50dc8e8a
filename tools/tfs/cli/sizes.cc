#include "tfs/cli/sizes.h"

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

}  // namespace trainfs::tfs
