// Reads the rows of a JSONL file, which may be compressed, as a stream. A reader belongs to one
// thread. Failures are thrown as Failure, with the path in their text.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "pack/files.h"
#include "pack/jsonl_rows.h"
#include "pack/scan.h"

namespace trainfs::tfs::pack {

inline constexpr std::string_view kRowType = "json";

// "a.jsonl" for "a.jsonl" and "a.jsonl.gz". Empty if the name is not that of a JSONL file. A .json
// file is one if it is compressed or selected, because other ones often describe their corpus.
std::string_view jsonlName(const SourceFile& file, const std::vector<std::string>& moreSuffixes);
// True if the file can be read, and its first two lines are rows.
bool beginsWithRows(const std::string& source, const SourceFile& file);
// "a.jsonl/000000012". Rows count from 0, without blank lines.
std::string rowKey(std::string_view jsonlName, uint64_t row);

class StreamDecoder;

class RowReader {
 public:
  RowReader(const std::string& source, const SourceFile& listed);
  ~RowReader();

  // The text is valid until the next call. Nothing: the file has ended, whole and unchanged.
  std::optional<JsonlRow> next();
  // Throws unless the row is valid JSON.
  void check(const JsonlRow& row) const;
  // At the end: a warning about the whole file, or an empty string. See judgeSingleArray().
  std::string warning() const;
  uint64_t readBytes() const { return readBytes_; }  // of the file as it is stored

 private:
  std::string_view readText();  // empty at the end
  void checkUnchanged() const;
  [[noreturn]] void fail(int code, const std::string& why) const;

  const SourceFile& listed_;
  const File file_;
  std::unique_ptr<StreamDecoder> decoder_;  // null for plain text
  std::string stored_, decoded_;
  std::string_view input_;  // the unused part of stored_
  uint64_t readBytes_ = 0, rows_ = 0;
  JsonlSplitter splitter_;
  bool hasEnded_ = false, isSingleArray_ = false;
};

}  // namespace trainfs::tfs::pack
