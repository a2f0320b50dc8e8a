// Splits JSON Lines text into rows, piece by piece. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace trainfs::tfs::pack {

inline constexpr size_t kJsonlLineBytesMax = 256 << 20;

// A line that is not blank, without a leading byte order mark and the white space around it.
struct JsonlRow {
  uint64_t offsetBytes = 0;  // of `text` in the whole input
  uint64_t line = 0;         // from 1; blank lines count
  std::string_view text;     // valid until the next add()
};

// The rows do not depend on how the input is cut into pieces.
class JsonlSplitter {
 public:
  explicit JsonlSplitter(size_t lineBytesMax = kJsonlLineBytesMax) : lineBytesMax_(lineBytesMax) {}

  // Take all rows before the next piece. The splitter then holds at most one line and one piece.
  void add(std::string_view piece);
  // The input has ended, so the last line needs no newline.
  void finish() { isFinished_ = true; }
  // Nothing: it needs more input, or the input has ended. Throws Failure for a line above the
  // limit.
  std::optional<JsonlRow> next();

 private:
  const size_t lineBytesMax_;
  std::string buffer_;
  uint64_t bufferOffsetBytes_ = 0;  // in the whole input
  size_t lineBegin_ = 0;
  size_t searched_ = 0;  // there is no newline from lineBegin_ up to here
  uint64_t line_ = 1;
  bool isFinished_ = false;
};

// True for one JSON value in UTF-8. It also accepts what Python's json module writes and reads
// beyond the standard: NaN, Infinity, and escapes of unpaired surrogates.
bool isJsonRow(std::string_view text);

// The likely cause and its remedy, for a line that is no row or is too long. Null if none is known.
const char* jsonlFaultCause(std::string_view text, bool isFirstRow);

inline constexpr const char* kJsonArrayCause =
    "the file is one JSON array, not JSON Lines; convert it with jq -c '.[]'";
// For a file whose only row is an array. Returns a warning if its name says JSON Lines, since a row
// may be an array. Otherwise it throws Failure. Neither text has the name.
std::string judgeSingleArray(std::string_view name);

}  // namespace trainfs::tfs::pack
