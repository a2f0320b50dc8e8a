#include "pack/jsonl_rows.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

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
    if (end - lineBegin_ > lineBytesMax_)
      throw Failure(EFBIG, fmt::format("line {} is longer than {} bytes; each row needs a line of "
                                       "its own",
                                       line_, lineBytesMax_));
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

}  // namespace trainfs::tfs::pack
