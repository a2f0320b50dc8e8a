// The samples of a JSONL file.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "pack/corpus_scan.h"

namespace trainfs::tfs::pack {
namespace {

constexpr size_t kIndexedLineBytesMax = 256 << 20;

// Python also reads and writes NaN, Infinity and unpaired surrogates, which strict JSON lacks.
bool isJsonForPython(std::string_view text) {
  if (text.find('\0') != std::string_view::npos) return false;  // the parser would stop there
  if (nlohmann::json::accept(text)) return true;
  constexpr std::pair<std::string_view, std::string_view> kStandIns[] = {{"-Infinity", " 0 "},
                                                                         {"Infinity", " 0 "},
                                                                         {"NaN", " 0 "},
                                                                         {"\\ud", "\\u0"},
                                                                         {"\\uD", "\\u0"}};
  std::string strict;
  while (!text.empty()) {
    const auto* found = std::ranges::find_if(
        kStandIns, [&](const auto& standIn) { return text.starts_with(standIn.first); });
    const bool isPlain = found == std::end(kStandIns);
    strict += isPlain ? text.substr(0, 1) : found->second;
    text.remove_prefix(isPlain ? 1 : found->first.size());
  }
  return nlohmann::json::accept(strict);
}

class JsonLineScan {
 public:
  explicit JsonLineScan(const PieceSink& body) : body_(body) {}

  void add(std::string_view piece) {
    while (!piece.empty()) {
      const size_t end = std::min(piece.find('\n'), piece.size());
      if (line_.size() + end > kIndexedLineBytesMax)
        throw Failure(EFBIG, fmt::format("line {}: it is longer than 256 MiB", lineNumber_));
      line_ += piece.substr(0, end);
      if (end == piece.size()) break;
      endLine();
      piece.remove_prefix(end + 1);
    }
    flush();
  }

  uint64_t finish() {
    endLine();
    flush();
    return samples_;
  }

 private:
  void flush() {
    body_(rows_);
    rows_.clear();
  }

  void endLine() {
    constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF", kBlanks = " \t\r";
    // Files that were concatenated have a byte order mark in later lines too.
    const size_t mark = line_.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0;
    if (const size_t begin = line_.find_first_not_of(kBlanks, mark); begin != std::string::npos) {
      const auto text =
          std::string_view(line_).substr(begin, line_.find_last_not_of(kBlanks) + 1 - begin);
      if (!isJsonForPython(text)) {
        throw Failure(EBADMSG, fmt::format("line {}: it is not one JSON value in UTF-8; correct "
                                           "or remove the line",
                                           lineNumber_));
      }
      appendLineRow(rows_, samples_++, lineNumber_, offsetBytes_ + begin, text);
    }
    offsetBytes_ += line_.size() + 1;
    ++lineNumber_;
    line_.clear();
  }

  const PieceSink& body_;
  std::string line_, rows_;
  uint64_t offsetBytes_ = 0, lineNumber_ = 1;  // of `line_`
  uint64_t samples_ = 0;
};

}  // namespace

ScannedCorpus scanJsonLines(const CorpusInput& input, const PieceSink& body) {
  JsonLineScan scan(body);
  for (uint64_t done = 0; done < input.sizeBytes; done += kPieceBytes)
    scan.add(input.read(done, std::min<uint64_t>(kPieceBytes, input.sizeBytes - done)));
  return {.samples = scan.finish()};
}

}  // namespace trainfs::tfs::pack
