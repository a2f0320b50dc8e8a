// Typed values: refused, or consistent between the parsers.
#include "target.h"
#include "trainfs/base/values.h"

using namespace trainfs;
using fuzz::require;

std::vector<std::string> fuzz::seeds() {
  return {"010", "0x10", "Yes", "1.5 GiB", "15.999E", "1w2d 3h", "18446744073709551615us"};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  require(parseBoolean(text) == parseBoolean(lowerCase(text)));
  require(parseSize(text) == parseSize(lowerCase(text)));
  const auto plain = parseUnsigned(text);
  if (const auto kib = parseQuantity(text, ValueUnit::kKibibytes))
    require(plain ? kib == plain : parseSize(text) == *kib * 1024);
  if (const auto seconds = parseQuantity(text, ValueUnit::kSeconds))
    require(plain ? seconds == plain : parseMicroseconds(text) == *seconds * 1'000'000);
  return 0;
}
