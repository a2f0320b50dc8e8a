// The row splitter: each row is where it says, however the input is cut into pieces.
// Also the braces and the lists that name the files.
#include <algorithm>
#include <tuple>

#include "pack/jsonl_rows.h"
#include "pack/patterns.h"
#include "target.h"
#include "tree/failure.h"

using namespace trainfs;
using namespace trainfs::tfs::pack;

namespace {

using FoundRows = std::vector<std::tuple<uint64_t, uint64_t, std::string>>;

FoundRows splitInPieces(std::string_view input, size_t pieceBytes) {
  constexpr size_t kLineBytesMax = 1000;
  JsonlSplitter splitter(kLineBytesMax);
  FoundRows rows;
  const auto takeRows = [&] {
    while (const auto row = splitter.next())
      rows.emplace_back(row->offsetBytes, row->line, row->text);
  };
  try {
    for (size_t offset = 0; offset < input.size(); offset += pieceBytes) {
      splitter.add(input.substr(offset, pieceBytes));
      takeRows();
    }
    splitter.finish();
    takeRows();
  } catch (const tfs::Failure& failure) {
    fuzz::require(failure.code == EFBIG && input.size() > kLineBytesMax);
  }
  return rows;
}

void parseAsNames(std::string_view input) {
  constexpr size_t kNamesMax = 64;
  try {
    const auto names = expandBraces(input, kNamesMax);
    fuzz::require(!names.empty() && names.size() <= kNamesMax);
    for (const std::string& name : names) fuzz::require(name.size() <= input.size());
    for (const std::string& path : parsePathList(input))
      fuzz::require(!path.empty() && path.find_first_of("\r\n") == std::string::npos);
  } catch (const tfs::Failure& failure) {
    fuzz::require(failure.code == E2BIG || failure.code == EINVAL);
  }
}

}  // namespace

std::vector<std::string> fuzz::seeds() {
  return {"\xef\xbb\xbf{\"a\": 1}\r\n\r\n [NaN, -Infinity]\n\"\\ud83d\"", "{\"a\":\n",
          "{a,b}/{08..11}.tar\r\n{x}"};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input = fuzz::text(data, size);
  const FoundRows rows = splitInPieces(input, size + 1);
  fuzz::require(splitInPieces(input, 1 + (size % 7)) == rows);
  for (const auto& [offset, line, text] : rows) {
    fuzz::require(!text.empty() && text.find('\n') == std::string::npos);
    fuzz::require(input.substr(offset, text.size()) == text);
    fuzz::require(line ==
                  1U + static_cast<uint64_t>(std::ranges::count(input.substr(0, offset), '\n')));
    if (!isJsonRow(text)) jsonlFaultCause(text, line == 1);
  }
  parseAsNames(input);
  return 0;
}
