#include <catch2/catch_test_macros.hpp>
#include <tuple>
#include <vector>

#include "pack/jsonl_rows.h"
#include "tree/failure.h"

namespace trainfs::jsonl_rows_test {

using namespace trainfs::tfs::pack;
using Rows = std::vector<std::tuple<uint64_t, uint64_t, std::string>>;  // offset, line, text

Rows split(std::string_view input, size_t pieceBytes) {
  JsonlSplitter splitter(16);
  Rows rows;
  const auto takeRows = [&] {
    while (const auto row = splitter.next())
      rows.emplace_back(row->offsetBytes, row->line, row->text);
  };
  for (size_t offset = 0; offset < input.size(); offset += pieceBytes) {
    splitter.add(input.substr(offset, pieceBytes));
    takeRows();
  }
  splitter.finish();
  takeRows();
  return rows;
}

TEST_CASE("rows have their offsets and lines, however the input is cut", "[pack]") {
  const std::string input = "\xef\xbb\xbf{}\r\n\r\n \t\n [1] \n\xef\xbb\xbf[2]";
  const Rows expected{{3, 1, "{}"}, {13, 4, "[1]"}, {21, 5, "[2]"}};
  for (size_t pieceBytes = 1; pieceBytes <= input.size(); ++pieceBytes) {
    CHECK(split(input, pieceBytes) == expected);
    CHECK(split(input + "\n\n", pieceBytes) == expected);
    CHECK(split(std::string(16, '1') + "\n", pieceBytes).size() == 1);
    CHECK_THROWS_AS(split(std::string(17, '1') + "\n", pieceBytes), tfs::Failure);
  }
  CHECK(split("", 1).empty());
}

TEST_CASE("a row is one JSON value, as Python reads it", "[pack]") {
  for (const char* row : {R"({"a": [1, "NaN"]})", "7", "[NaN,-Infinity,Infinity]", R"("\ud83d")"})
    CHECK(isJsonRow(row));
  for (const char* row :
       {R"({"a": 1)", "{}{}", "{'a': 1}", "1NaN", "-NaN", R"("\NaN")", "\"\xff\""})
    CHECK_FALSE(isJsonRow(row));
  CHECK_FALSE(isJsonRow(std::string("{}\0x", 4)));
}

}  // namespace trainfs::jsonl_rows_test
