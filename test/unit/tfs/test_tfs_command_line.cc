// readCommandLine() with each kind of option.
#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "tfs/cli/command_line.h"

namespace trainfs::tfs::command_line_test {

struct SampleOptions {
  bool human = false;
  std::string pool, index;

  CommandWords read(std::vector<std::string> words, OptionPlace place = OptionPlace::kAnywhere) {
    std::string name = "sample";
    std::vector<char*> argv = {name.data()};
    for (auto& word : words) argv.push_back(word.data());
    const auto takeIndex = [this](const char* value) {
      index = value != nullptr ? value : "any";
      return index == "bad" ? "invalid index" : "";
    };
    const std::vector<CommandOption> table = {
        {"human", 'h', human}, {"pool", 0, pool}, {"ost", 'o', takeIndex, optional_argument}};
    return readCommandLine({"sample", "", "", nullptr}, static_cast<int>(argv.size()), argv.data(),
                           table, place);
  }
};

TEST_CASE("a table of options takes flags, values and optional values") {
  SampleOptions options;
  const auto line = options.read({"a", "-h", "--po", "flash", "-o", "b"});
  REQUIRE(!line.exitStatus);
  REQUIRE(line.words == std::vector<std::string>{"a", "b"});
  REQUIRE(options.human);
  REQUIRE(options.pool == "flash");
  REQUIRE(options.index == "any");
  REQUIRE(options.read({"-o3", "a", "-x"}, OptionPlace::kBeforeWords).words.size() == 2);
  REQUIRE(options.index == "3");
}

TEST_CASE("help and wrong options end the command") {
  REQUIRE(SampleOptions().read({"--help"}).exitStatus == 0);
  for (const char* wrong : {"-x", "--pool", "--ost=bad"})
    REQUIRE(SampleOptions().read({wrong}).exitStatus == kExitUsage);
}

TEST_CASE("the error names the unknown letter, not the long option before it") {
  const auto errorOf = [](std::vector<std::string> words) {
    std::string name = "sample";
    std::vector<char*> argv = {name.data()};
    for (auto& word : words) argv.push_back(word.data());
    bool verbose = false;
    ParsedOptions options;
    options.parse(static_cast<int>(argv.size()), argv.data(), {{"verbose", 'v', verbose}});
    return options.error;
  };
  const std::string expected = errorOf({"-x"});
  CHECK(expected.find("-x") != std::string::npos);
  CHECK(errorOf({"--verbose", "-xy"}) == expected);
  CHECK(errorOf({"--verbose", "-vxy"}) == expected);
  CHECK(errorOf({"a", "--verbose", "b", "-xy"}) == expected);
  CHECK(errorOf({"-v", "--verbose=1"}).find("--verbose=1") != std::string::npos);
}

}  // namespace trainfs::tfs::command_line_test
