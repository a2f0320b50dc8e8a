#include "pack/jsonl_rows.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "trainfs/base/values.h"
#include "tree/failure.h"

namespace trainfs::tfs::pack {
namespace {

constexpr std::string_view kJsonlByteOrderMark = "\xef\xbb\xbf", kJsonlBlanks = " \t\r";

// Replaces Python's extensions with standard JSON. Inside a string, a replacement changes nothing
// about its validity.
std::string withoutJsonExtensions(std::string_view text) {
  using Replacement = std::pair<std::string_view, std::string_view>;
  constexpr auto kReplacements = std::to_array<Replacement>({{"NaN", " null"},
                                                             {"-Infinity", " null"},
                                                             {"Infinity", " null"},
                                                             {"\\ud", "\\u0"},
                                                             {"\\uD", "\\u0"}});
  std::string standard;
  while (!text.empty()) {
    const auto* found = std::ranges::find_if(
        kReplacements, [&](const Replacement& each) { return text.starts_with(each.first); });
    standard += found == kReplacements.end() ? text.substr(0, 1) : found->second;
    text.remove_prefix(found == kReplacements.end() ? 1 : found->first.size());
  }
  return standard;
}

}  // namespace

void JsonlSplitter::add(std::string_view piece) {
  buffer_.erase(0, lineBegin_);
  bufferOffsetBytes_ += lineBegin_;
  searched_ -= lineBegin_;
  lineBegin_ = 0;
  buffer_ += piece;
}

std::optional<JsonlRow> JsonlSplitter::next() {
  while (lineBegin_ < buffer_.size()) {
    const size_t end = std::min(buffer_.find('\n', searched_), buffer_.size());
    searched_ = end;
    if (end - lineBegin_ > lineBytesMax_) {
      const char* cause =
          jsonlFaultCause(std::string_view(buffer_).substr(lineBegin_, lineBytesMax_), line_ == 1);
      throw Failure(EFBIG,
                    fmt::format("line {} is longer than {} bytes; {}", line_, lineBytesMax_,
                                cause != nullptr ? cause : "each row needs a line of its own"));
    }
    if (end == buffer_.size() && !isFinished_) break;
    std::string_view text = std::string_view(buffer_).substr(lineBegin_, end - lineBegin_);
    lineBegin_ = searched_ = std::min(end + 1, buffer_.size());
    const uint64_t line = line_++;
    // Files that were concatenated have a mark at the start of each.
    if (text.starts_with(kJsonlByteOrderMark)) text.remove_prefix(kJsonlByteOrderMark.size());
    const size_t first = text.find_first_not_of(kJsonlBlanks);
    if (first == std::string_view::npos) continue;
    text = text.substr(first, text.find_last_not_of(kJsonlBlanks) + 1 - first);
    return JsonlRow{bufferOffsetBytes_ + (text.data() - buffer_.data()), line, text};
  }
  return std::nullopt;
}

bool isJsonRow(std::string_view text) {
  // The parser would take a NUL for the end of the text.
  if (text.find('\0') != std::string_view::npos) return false;
  return nlohmann::json::accept(text) || nlohmann::json::accept(withoutJsonExtensions(text));
}

const char* jsonlFaultCause(std::string_view text, bool isFirstRow) {
  if (isFirstRow) {
    if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff") || text.find('\0') == 1)
      return "the file seems to be UTF-16; convert it with iconv -f UTF-16 -t UTF-8";
    if (text.starts_with("\x1f\x8b") || text.starts_with("\x28\xb5\x2f\xfd"))
      return "the file is compressed, but its name does not say so; decompress or rename it";
    if (text.starts_with("PAR1")) return "the file is Parquet; read it with ParquetDataset";
    if (text.starts_with("version https://git-lfs"))
      return "the file is a pointer of Git LFS; download its content with git lfs pull";
  }
  if (const size_t end = text.find('\r');
      end != std::string_view::npos && isJsonRow(text.substr(0, end)))
    return R"(the lines end in CR (carriage return) alone; convert them with tr '\r' '\n')";
  if (isFirstRow && text.starts_with('[') && !text.ends_with(']')) return kJsonArrayCause;
  if (text == "{") return "the JSON is indented over several lines; convert it with jq -c .";
  return nullptr;
}

std::string judgeSingleArray(std::string_view name) {
  const std::string lowerName = lowerCase(name);
  if (!lowerName.ends_with(".jsonl") && !lowerName.ends_with(".ndjson"))
    throw Failure(EBADMSG, kJsonArrayCause);
  return "the file is one JSON array, and gives one sample; for a sample of each element, convert "
         "it with jq -c '.[]'";
}

}  // namespace trainfs::tfs::pack
