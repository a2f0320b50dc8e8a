// Layout templates in YAML, and the options and formats of lfs find.
#include <dirent.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <ctime>
#include <string>
#include <vector>

#include "lib/cpp/seed.h"
#include "striping/layout.h"
#include "striping/layout_text.h"
#include "tfs/find/find_query.h"
#include "tfs/find/find_times.h"
#include "tfs/layout/layout_format.h"
#include "tfs/layout/layout_yaml.h"

namespace trainfs::lustre_test {

using namespace trainfs::tfs;

Layout layoutOfText(const std::string& text) {
  const auto parsed = striping::parseLayout(text, striping::StateFields::kKeep);
  REQUIRE(parsed.error.empty());
  return parsed.layout;
}

std::string templateText(const std::string& yaml) {
  const auto parsed = parseLayoutYaml(yaml);
  INFO(parsed.error);
  REQUIRE(parsed.error.empty());
  return striping::formatLayout(parsed.layout);
}

void checkTemplate(const std::string& yaml, const std::string& wanted) {
  CHECK(templateText(yaml) == striping::formatLayout(layoutOfText(wanted)));
}

// One entry of a composite layout, as lfs 2.12 prints it.
std::string numberedComponent(int index, const char* start, const char* end, const char* pool) {
  return "  component" + std::to_string(index) +
         ":\n    lcme_id:             65537\n    lcme_mirror_id:      1\n"
         "    lcme_flags:          init,prefer\n    lcme_extent.e_start: " +
         start + "\n    lcme_extent.e_end:   " + end +
         "\n    sub_layout:\n      lmm_stripe_count:  1\n      lmm_stripe_size:   1048576\n"
         "      lmm_pattern:       raid0\n      lmm_layout_gen:    0\n      lmm_stripe_offset: 5\n"
         "      lmm_pool:          " +
         pool +
         "\n      lmm_objects:\n      - l_ost_idx: 5\n        l_fid:     0x100050000:0x2:0x0\n\n";
}

Layout randomLayout(test::Random& random, bool hasObjects) {
  Layout layout;
  const uint64_t count = random.between(1, 5);
  uint64_t startBytes = 0;
  if (random.chance(30)) {
    layout = layoutOfText("end=64K pattern=mdt");
    startBytes = 64 * kKiB;
  }
  for (uint64_t i = 1; i <= count; ++i) {
    Component component{.startBytes = startBytes,
                        .endBytes = i == count && random.chance(80) ? kExtentEof : i * 64 * kMiB,
                        .stripeBytes = kBlockBytes << random.between(0, 8),
                        .stripeCount = static_cast<uint32_t>(random.between(1, 4)),
                        .pool = random.chance(30) ? "null" : "",
                        .copies = static_cast<uint8_t>(random.between(0, 3))};
    for (uint32_t ost = 0; hasObjects && ost < component.stripeCount; ++ost)
      component.chains.push_back({ost + 3});
    if (hasObjects) component.copies = std::min<uint8_t>(component.copies, 1);
    if (!hasObjects && random.chance(20)) component.stripeCount = kStripeCountAll;
    if (!hasObjects && random.chance(20)) component.stripeOffset = 7;
    startBytes = component.endBytes;
    layout.components.push_back(component);
  }
  return layout;
}

constexpr time_t kMoment = 1'000'000'000;

FindQuery findQuery(std::vector<std::string> words) {
  words.insert(words.begin(), "find");
  std::vector<char*> pointers;
  for (auto& word : words) pointers.push_back(word.data());
  const auto noName = [](const std::string&) { return std::optional<uint32_t>(); };
  return parseFind(static_cast<int>(pointers.size()), pointers.data(), {kMoment, noName});
}

struct SampleFile {
  struct stat attributes{};
  fsxattr flags{.fsx_xflags = FS_XFLAG_APPEND | FS_XFLAG_NODUMP, .fsx_projid = 77};
  Layout layout = layoutOfText(
      "end=1M stripe_size=64K chains=4\nend=1G stripe_count=2 pool=flash "
      "chains=2,0\nstripe_count=-1");

  SampleFile() {
    attributes.st_mode = S_IFREG | S_ISGID | 0640;
    attributes.st_size = 5000;
    attributes.st_blocks = 9;
    attributes.st_ino = 42;
    attributes.st_mtim.tv_sec = kMoment - (8 * 60 + 20) * 60;
  }

  Candidate candidate() {
    return {.name = "b c",
            .type = DT_REG,
            .attributes = [this] { return &attributes; },
            .layout = [this] { return &layout; },
            .path = "a/b c",
            .depth = 1,
            .birthTime = [] { return std::optional<timespec>(); },
            .flags = [this] { return &flags; }};
  }

  bool has(const std::vector<std::string>& words) {
    const auto query = findQuery(words);
    INFO(query.error);
    REQUIRE(query.error.empty());
    return matches(query, candidate());
  }

  std::string printed(const std::string& text) {
    const auto format = parsePrintFormat(text);
    return format.error.empty() ? formatFound(format, candidate()).value() : format.error;
  }
};

TEST_CASE("YAML: what getstripe prints is read back, without the objects") {
  SEEDED(random);
  for (int round = 0; round < 300; ++round) {
    const bool isDirectory = random.chance(50);
    Layout layout = randomLayout(random, !isDirectory && random.chance(70));
    const auto yaml =
        formatStriped({.path = "p", .inode = {9}, .isDirectory = isDirectory, .layout = layout},
                      {.fields = kFieldsDefault, .verbose = random.chance(30), .yaml = true});
    INFO(yaml);
    for (Component& component : layout.components) component.chains.clear();
    REQUIRE(templateText(yaml) == striping::formatLayout(layout));
  }
}

TEST_CASE("YAML: the forms of lfs") {
  checkTemplate("stripe_count:  -1\r\nstripe_size:   0\r\npattern:       0\r\nstripe_offset: 2\r\n",
                "stripe_count=-1 stripe_offset=2");
  checkTemplate("\xef\xbb\xbf---\n# typed\nlmm_stripe_size: '2M'\nlmm_stripe_count: 65535\n---\n",
                "stripe_size=2M stripe_count=-1");
  checkTemplate("  lcm_layout_gen:    3\n  lcm_mirror_count:  1\n  lcm_entry_count:   2\n" +
                    numberedComponent(0, "0", "4194304", "a") +
                    numberedComponent(1, "4194304", "EOF", "b"),
                "end=4M stripe_size=1M pool=a\nstripe_size=1M pool=b");
  checkTemplate("  lcm_mirror_count:  2\n" + numberedComponent(0, "0", "EOF", "a") +
                    numberedComponent(1, "0", "EOF", "a"),
                "stripe_size=1M pool=a copies=2");
  // A full OST has ended the first component within a stripe.
  checkTemplate(
      numberedComponent(0, "0", "1114112", "a") + numberedComponent(1, "1114112", "EOF", "a"),
      "stripe_size=1M pool=a");
}

TEST_CASE("YAML: an error names the line and the cause") {
  const std::string first = numberedComponent(0, "0", "4194304", "a");
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"", "1: this is not a layout"},
      {"lcm_layout_gen: 1", "1: there is no layout"},
      {"stripe_size: 1M\nstripe_cuont: 4", "2: unknown key 'stripe_cuont'"},
      {"stripe_count: 1\nlmm_stripe_count: 2", "2: 'lmm_stripe_count' occurs twice"},
      {"stripe_count: 1\n---\nstripe_count: 2", "3: there is more than one document"},
      {"stripe_count: 2001", "1: invalid stripe_count '2001'"},
      {"stripe_count:", "1: invalid stripe_count ''"},
      {"stripe_count: [1]", "1: stripe_count must have a single value"},
      {"stripe_size: 100000", "1: invalid stripe_size"},
      {"stripe_size: 8G", "1: invalid layout"},
      {"pool: a b", "1: invalid pool"},
      {"pattern: raid0,overstriped", "1: overstriping"},
      {"pattern: mdt\nlcme_extent.e_end: 1M",
       "1: invalid layout: component 1: a component on the MDT"},
      {"components:\n- lcme_flags: extension", "2: extension components"},
      {"stripe_count: &a 1\nstripe_offset: *a", "2: aliases"},
      {"stripe_count: 1\n\tpool: a", "2: not valid YAML: the line is indented with a tab"},
      {"stripe_count: 1\npool: \xff", "2: not valid YAML"},
      {std::string(100'000, '['), "1: too many levels"},
      {"  lcm_entry_count: 2\n" + first, "1: invalid lcm_entry_count"},
      {first + numberedComponent(1, "8388608", "EOF", "a"),
       "18: invalid layout: component 2: start"},
      {first + numberedComponent(1, "0", "4194304", "b"), "1: mirrors with different layouts"},
      {first + "  stripe_count: 1", "18: 'stripe_count' is outside the components"}};
  for (const auto& [yaml, wanted] : cases)
    CHECK_THAT(parseLayoutYaml(yaml).error, Catch::Matchers::StartsWith(wanted));
}

TEST_CASE("find: paths stand before, between or after the options, but together") {
  const std::vector<std::string> both = {"a", "b"};
  CHECK(findQuery({"!", "-type", "f", "a", "b"}).paths == both);
  CHECK(findQuery({"-type", "f", "a", "b", "!", "--name=x", "-0"}).paths == both);
  CHECK(findQuery({"-type", "f", "--", "-a"}).paths == std::vector<std::string>{"-a"});
  CHECK(findQuery({".", "-name", "a.c", "b.c"}).error.ends_with("quote patterns"));
  CHECK(!findQuery({"!", "a"}).error.empty());
  CHECK(!findQuery({"-ls", "-print0"}).error.empty());
  CHECK(findQuery({"!", "-z", "64M"}).error.starts_with("option '-z' is not supported: "));
}

TEST_CASE("find: the tests of lfs") {
  using Lines = std::vector<std::vector<std::string>>;
  SampleFile file;
  for (const auto& words : Lines{{"-mtime", "8h20m"},
                                 {"-newermt", "@999969999"},
                                 {"-projid", "77"},
                                 {"-attrs", "a,^Immutable"},
                                 {"-blocks", "9"},
                                 {"-b", "-6k"},
                                 {"-perm", "u=rw,g=rs"},
                                 {"-perm", "/a+r"},
                                 {"-i", "1-3"},
                                 {"--component-count=3"},
                                 {"--comp-start", "1M"},
                                 {"-E", "eof"},
                                 {"--component-flags=init,^stale"},
                                 {"--comp-flags=^init"},
                                 {"-pool", "*"},
                                 {"-L", "mdt,raid0"},
                                 {"-m", "fs-MDT0000_UUID"}}) {
    CAPTURE(words);
    CHECK(file.has(words));
  }
  for (const auto& words : Lines{{"-mtime", "8h21m"},
                                 {"-newermt", "999970000"},
                                 {"-projid", "u:0"},
                                 {"-attrs", "^d"},
                                 {"-blocks", "+9"},
                                 {"-perm", "/o+r"},
                                 {"-O", "5-9"},
                                 {"--comp-start", "+1G"},
                                 {"--comp-flags=stale"},
                                 {"-L", "released"},
                                 {"-m", "1-2"},
                                 {"-btime", "+1"},
                                 {"!", "-btime", "+1"}}) {
    CAPTURE(words);
    CHECK(!file.has(words));
  }
  for (const auto& words : Lines{{"-mtime", "1h30"},
                                 {"-mtime", "1m1h"},
                                 {"-mtime", ""},
                                 {"-newertm", "/"},
                                 {"-projid", "-1"},
                                 {"-attrs", "a,^a"},
                                 {"-xattr", "("},
                                 {"-O", "3-1"},
                                 {"-perm", "u-w"},
                                 {"-skip", "100"}}) {
    CAPTURE(words);
    CHECK(!findQuery(words).error.empty());
  }
}

TEST_CASE("find: times for -newerXt are local, and none is guessed") {
  tm parts{.tm_min = 30, .tm_hour = 8, .tm_mday = 29, .tm_mon = 1, .tm_year = 124, .tm_isdst = -1};
  const time_t wanted = mktime(&parts);
  for (const char* text : {"2024-02-29 08:30", "2024-02-29 08:30:00", "2024-02-29T08:30", "8:30"})
    CHECK(parseMoment(text, wanted + 3600).value().tv_sec == wanted);
  CHECK(parseMoment("2024-02-29", 0).value().tv_sec == wanted - (8 * 60 + 30) * 60);
  for (const char* text : {"", "@", "2023-02-29", "24-02-29", "20240229", "2024", "01/02/2024",
                           "2024-02-29 08:30 UTC", "25:00", "yesterday"})
    CHECK(!parseMoment(text, wanted));
}

TEST_CASE("find: -printf") {
  SampleFile file;
  CHECK(file.printed(R"(%p|%h|%f|%d|%y\t%%\\\n)") == "a/b c|a|b c|1|f\t%\\\n");
  CHECK(file.printed("%s %b %k %i %m %M %u %G %T@ %W@") ==
        "5000 9 5 42 2640 -rw-r-S--- root 0 999970000 ?");
  CHECK(file.printed("%6s|%-6s|%06m|%06s|%1s") == "  5000|5000  |002640|  5000|5000");
  CHECK(file.printed("%Lc %LS %Li %Lo %Lp %LP %LF %La %LA|%Lh") ==
        "2 4194304 2 [4][2,0][] flash 77 0x0:0x2a:0x0 ad Append_Only,No_Dump|");
  CHECK(file.printed(R"(%TY\0\101)") == std::string("2001\0A", 6));
  CHECK(file.printed("%Lz") == "unknown directive '%Lz'");
  CHECK(file.printed("%T") == "unknown directive '%T'");
  CHECK(file.printed(R"(\q)") == R"(unknown escape '\q')");
  CHECK(file.printed("%99999999999999999999s") == "a width is greater than 4096");
}

TEST_CASE("find: any value is refused or can be applied") {
  SEEDED(random);
  SampleFile file;
  const std::string letters = "%%%\\\\LT@-+^,:=0019acdhmopsuwxPS ";
  for (int round = 0; round < 3000; ++round) {
    std::string value;
    for (uint64_t left = random.between(0, 6); left > 0; --left)
      value += letters[random.between(0, letters.size() - 1)];
    CAPTURE(value);
    if (const auto format = parsePrintFormat(value); format.error.empty())
      REQUIRE(formatFound(format, file.candidate()));
    for (const char* name : {"-mtime", "-newermt", "-perm", "-attrs", "-b", "-E", "-O", "-m"})
      if (const auto query = findQuery({name, value}); query.error.empty())
        REQUIRE(matches(query, file.candidate()) != file.has({"!", name, value}));
  }
}

}  // namespace trainfs::lustre_test
