#include <spdlog/fmt/fmt.h>

#include <catch2/catch_test_macros.hpp>
#include <fstream>
#include <set>

#include "lib/cpp/seed.h"
#include "lib/cpp/temp_dir.h"
#include "tfs/locate/hostlist.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs::hostlist_test {

std::string spelledOut(const Hostlist& list) {
  std::string text;
  for (const Host& host : list.hosts)
    text += (text.empty() ? "" : " ") + (host.rack.empty() ? "" : host.rack + "/") + host.name;
  return list.error.empty() ? text : list.error;
}

std::string expanded(std::string_view text) {
  return spelledOut(parseHostlist(text));
}

bool isRefused(std::string_view text, const char* reason) {
  const auto list = parseHostlist(text);
  UNSCOPED_INFO(list.error);
  return list.hosts.empty() && list.error.find(reason) != std::string::npos;
}

TEST_CASE("a hostlist expands as in Slurm") {
  CHECK(expanded("gpu[01-03,7],login") == "gpu01 gpu02 gpu03 gpu7 login");
  CHECK(expanded("n[9-11]") == "n9 n10 n11");
  CHECK(expanded("n[098-100]") == "n098 n099 n100");
  CHECK(expanded("r[1-2]n[0-1]-ib.example.org") ==
        "r1n0-ib.example.org r1n1-ib.example.org r2n0-ib.example.org r2n1-ib.example.org");
  CHECK(expanded("b, a,,B,n[1, 3 - 4],") == "b a n1 n3 n4");
  CHECK(expanded("row1/r2/gpu[1-2],gpu1,cpu") == "row1/r2/gpu1 row1/r2/gpu2 cpu");
  CHECK(parseHostlist("n[1-65536]").hosts.size() == kHostsMax);
}

TEST_CASE("a malformed hostlist is refused with the item and the reason") {
  CHECK(isRefused(" ,# nothing", "is empty"));
  CHECK(isRefused("a,gpu[1-2", "'gpu[1-2': ']' is missing"));
  CHECK(isRefused("gpu[6-1]", "must not end below"));
  for (const char* text : {"n[]", "n[a-c]", "n[1-]", "n[-1]", "n[1,]", "n[1-2-3]", "n[[1]]",
                           "n[1-99999999999999999999]"})
    CHECK(isRefused(text, "brackets take numbers"));
  for (const char* text : {"n1]", "n1:4", "n1 slots=4", "n*", "n{1..3}", "a;b"})
    CHECK(isRefused(text, "a node name consists of"));
  for (const char* text : {"n[0-65536]", "a[1-300]b[1-300]", "a[1-40000],b[1-40000]"})
    CHECK(isRefused(text, "more than 65536 nodes"));
  CHECK(isRefused(std::string(256, 'n'), "at most 255 bytes"));
  CHECK(isRefused("r1/a,r2/a", "a is already in rack r1"));
  CHECK(isRefused("r[1-2]/a", "one rack name"));
  CHECK(isRefused("/etc/nodes", "write @FILE"));
}

TEST_CASE("a hostlist file may have comments, a byte order mark and any line ends") {
  const test::TempDir directory;
  const std::string path = directory / "nodes";
  const auto read = [&](const std::string& text) {
    std::ofstream(path) << text;
    return spelledOut(readHostlist("@" + path));
  };
  CHECK(read("\xef\xbb\xbf# job 7\r\ngpu[1-2]  # two\r\n\r\ngpu1\r\ncpu") == "gpu1 gpu2 cpu");
  CHECK(read("# job 7\ra\rb\r") == "a b");
  CHECK(read("a\nb[\nc]\n") == path + ": line 2: 'b[': ']' is missing");
  CHECK(read("\xff\xfez") == path + ": the list is in UTF-16; save it as UTF-8");
  CHECK(readHostlist("@" + path + "2").error == path + "2: No such file or directory");
  CHECK(readHostlist("@" + directory.path()).error == directory.path() + ": Is a directory");
}

TEST_CASE("random ranges expand to the names that they were made from") {
  SEEDED(random);
  for (int round = 0; round < 500; ++round) {
    const uint64_t width = random.between(1, 4);
    std::string text = "n[", names;
    for (uint64_t low = random.between(0, 20); low < 120; low += random.between(11, 60)) {
      const uint64_t high = low + random.between(0, 10);
      text += fmt::format("{:0{}}-{:0{}},", low, width, high, width);
      for (uint64_t number = low; number <= high; ++number)
        names += fmt::format("{}n{:0{}}x", names.empty() ? "" : " ", number, width);
    }
    text.back() = ']';
    REQUIRE(expanded(text + "x") == names);
  }
}

TEST_CASE("random text gives either an error, or distinct names that parse to themselves") {
  SEEDED(random);
  const std::vector<std::string> parts{"[", "]", "-", ",", "/", " ", "\n",    "\r",   "#",
                                       "0", "1", "9", "a", "A", ".", "[0-2]", "[07]", "n"};
  size_t accepted = 0;
  for (int round = 0; round < 20'000; ++round) {
    std::string text;
    for (uint64_t left = random.between(0, 10); left > 0; --left)
      text += random.chance(3) ? std::string(1, static_cast<char>(random.between(0, 255)))
                               : parts[random.between(0, parts.size() - 1)];
    CAPTURE(text);
    const auto list = parseHostlist(text);
    REQUIRE(list.hosts.empty() != list.error.empty());
    if (list.hosts.empty()) continue;
    ++accepted;
    std::set<std::string> names;
    for (const Host& host : list.hosts) names.insert(lowerCase(host.name));
    REQUIRE(names.size() == list.hosts.size());
    REQUIRE(parseHostlist(spelledOut(list)).hosts == list.hosts);
  }
  CHECK(accepted > 1000);
}

}  // namespace trainfs::tfs::hostlist_test
