// The table of mount options, and what is derived from it.
#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <fstream>
#include <regex>
#include <string>

#include "client/options/option_table.h"

namespace trainfs::client::option_table_test {

// The tags of the paragraphs of mount.trainfs(8). The build copies the page next to this program.
std::string entriesOfPage() {
  std::ifstream file(std::filesystem::canonical("/proc/self/exe").parent_path() /
                     "mount.trainfs.8");
  REQUIRE(file.is_open());
  std::string tags;
  for (std::string line; std::getline(file, line);)
    if ((line == ".TP" || line == ".TQ") && std::getline(file, line)) tags += " " + line + " ";
  return std::regex_replace(tags, std::regex(R"(\\f[BIRP]|[=,])"), " ");
}

TEST_CASE("the man page and the help describe every option of the table", "[client]") {
  const std::string mount = entriesOfPage();
  const std::string help = optionHelp();
  for (const auto& option : optionTable()) {
    const std::string name(option.name);
    CAPTURE(name);
    CHECK(mount.find(" " + name + " ") != std::string::npos);
    CHECK(help.find(name) != std::string::npos);
  }
}

TEST_CASE("the list of default options has the order that older clients use", "[client]") {
  CHECK(optionList({}) ==
        "hard,soft_timeout=60,connect_timeout=10,allow_other,flock,lookupcache=lease,"
        "entry_cache=2097152,uring=off,io_backend=auto,data_workers=2,lanes=1,spin_us=200,"
        "local_reads,nopassthrough,nowriteback,noasync_dirops,noroot_quota,stream=auto,"
        "readahead_kb=4096,memory_cache=50%,log_level=info");
}

TEST_CASE("a list of options has nowrite_behind, and leaves out the default", "[client]") {
  ClientOptions options;
  REQUIRE(setOption(OptionsOf::kMount, "nowrite_behind", std::nullopt, options) == "");
  CHECK(optionList(options).find(",nowrite_behind,") != std::string::npos);
  REQUIRE(setOption(OptionsOf::kMount, "write_behind", std::nullopt, options) == "");
  CHECK(optionList(options) == optionList({}));
  CHECK(!setOption(OptionsOf::kLibrary, "write_behind", std::nullopt, options).has_value());
}

TEST_CASE("a volume cannot set options that concern the node", "[client]") {
  const std::string names = "\n" + volumeOptionNames();
  for (const std::string name : {"job_var", "soft", "nowriteback", "nowrite_behind", "cache_size"})
    CHECK(names.find("\n" + name + "\n") != std::string::npos);
  for (const std::string name :
       {"key", "log_file", "cache_dir", "metrics_listen", "noallow_other", "uring", "node", "rack"})
    CHECK(names.find("\n" + name + "\n") == std::string::npos);
}

TEST_CASE("the library has its own subset of the options, and its own ranges", "[client]") {
  ClientOptions options;
  CHECK(!setOption(OptionsOf::kLibrary, "writeback", std::nullopt, options).has_value());
  CHECK(setOption(OptionsOf::kLibrary, "entry_cache", "0", options).value_or("?").empty());
  CHECK(!setOption(OptionsOf::kMount, "entry_cache", "0", options).value_or("").empty());
  CHECK(!setOption(OptionsOf::kLibrary, "readahead_kb", "1G", options).value_or("").empty());
  CHECK(setOption(OptionsOf::kMount, "readahead_kb", "1G", options).value_or("?").empty());
}

}  // namespace trainfs::client::option_table_test
