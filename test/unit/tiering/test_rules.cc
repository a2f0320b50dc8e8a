#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <random>

#include "lib/cpp/seed.h"
#include "striping/layout.h"
#include "tiering/rule_file.h"
#include "tiering/rule_match.h"

namespace trainfs::tiering::rules_test {

constexpr const char* kTiersSection = "[tiers]\nhot = 'nvme'\nwarm = 'ssd'\ncold = 'hdd'\n";

ParsedRuleFile parse(const std::string& rest) {
  return parseRuleFile("f", kTiersSection + rest, nullptr);
}

Rules rulesOf(const std::string& rest) {
  const auto parsed = parse(rest);
  REQUIRE(parsed.error.empty());
  return parsed.file.rules;
}

bool pathMatches(const std::string& pattern, const std::string& directory, const char* name) {
  const auto rules = rulesOf("[[rule]]\ntier = 'hot'\npath = '" + pattern + "'");
  return !DirectoryRules(rules, directory).matching(name).empty();
}

std::string poolsOf(const Layout& layout) {
  REQUIRE(striping::checkLayout(layout).empty());
  std::string text;
  for (const auto& each : layout.components)
    text += each.pool + "@" + std::to_string(each.startBytes / kMiB) + " ";
  return text;
}

TEST_CASE("an error in a rule file names the file, the line and the key") {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"[[rule]]\nname = '*.a'", "f:5: key 'tier' is missing"},
      {"[[rule]]\ntier = 'fast'", "f:6: key 'tier' must be"},
      {"[[rule]]\ntier = hot", "f:6: key 'tier'"},
      {"[[rule]]\ntier = 'hot'\nnames = 'a'", "f:7: key 'names' is unknown"},
      {"[[rule]]\ntier = 'hot'\nname = [\n'a',\n'b/c']", "f:9: key 'name' has a pattern with '/'"},
      {"[[rule]]\ntier = 'hot'\nname = '*.{a,b}'", "f:7: key 'name' has a pattern with '{'"},
      {"[[rule]]\ntier = 'hot'\nname = '*.a, *.b'", "f:7: key 'name' has several patterns"},
      {"[[rule]]\ntier = 'hot'\nmin_size = -1", "f:7: key 'min_size' must be a size"},
      {"[[rule]]\ntier = 'hot'\nmax_size = 1\nmin_size = 2", "f:8: key 'min_size' is invalid"},
      {"[[rule]]\ntier = 'hot'\nname = '*.a '", "f:7: key 'name' has a pattern that begins"},
      {"[policy]\nhigh_watermark = 0.9", "f:6: key 'high_watermark' must be"},
      {"[policy]\nhigh_watermark = 60", "f:6: key 'high_watermark' is invalid"},
      {"[policy]\npromote_above = nan", "f:6: key 'promote_above' must be"},
      {"[policy]\nmin_age = 24", "f:6: key 'min_age' must be a duration with a unit"},
      {"HOT = 'x'", "is given twice"}};
  for (const auto& [text, error] : cases)
    CHECK_THAT(parse(text).error, Catch::Matchers::ContainsSubstring(error));
  const std::vector<Pool> pools = {{"hdd", {2}}, {"nvme", {0, 1}}, {"ssd", {1}}};
  CHECK(parseRuleFile("f", kTiersSection, &pools).error ==
        "f:3: key 'warm' is invalid: OST 1 of pool 'ssd' is also in the hot pool 'nvme'");
}

TEST_CASE("ordinary spellings give the same rules") {
  CHECK(rulesOf("[policy]\nhigh-watermark = '90%'\nmin_age = '2d'\npromote_above = '5/h'\n"
                "[rule]\nname = 'a'\nTier = 'HOT'\nmin_size = '1 MiB'\npin = 'yes'") ==
        rulesOf("[policy]\nhigh_watermark = 90\nmin_age = '48h'\npromote_above = 5.0\n"
                "[[rule]]\nname = ['a']\ntier = 'hot'\nmin_size = 1048576\npin = true"));
}

TEST_CASE("mutated rule files and records are rejected, or survive printing and storing") {
  const uint64_t seed = test::testSeed();
  INFO("replay with TRAINFS_SEED=" << seed);
  std::mt19937_64 random(seed);
  const std::string text = std::string(kTiersSection) +
                           "[policy]\ndemote_below = 0.25\nmin_age = '1.5h'\n[[rule]]\n"
                           "path = '/a/**/b*'\nname = ['*.x', 'y']\nmax_size = '10M'\ntier = 'hot'";
  const std::string record = encodeRules(parseRuleFile("f", text, nullptr).file.rules);
  size_t accepted = 0;
  for (int round = 0; round < 3000; ++round) {
    std::string mutated = text, stored = record;
    mutated[random() % text.size()] = text[random() % text.size()];
    stored[random() % stored.size()] = static_cast<char>(random());
    if (const auto rules = decodeRules(stored)) REQUIRE(encodeRules(*rules) == stored);
    const auto parsed = parseRuleFile("f", mutated, nullptr);
    if (!parsed.error.empty()) continue;
    ++accepted;
    REQUIRE(decodeRules(encodeRules(parsed.file.rules)) == parsed.file.rules);
    REQUIRE(parseRuleFile("f", formatRuleFile(parsed.file), nullptr).file == parsed.file);
  }
  CHECK(accepted > 50);
}

TEST_CASE("a path pattern covers a tree, or names files") {
  CHECK(pathMatches("/data", "/data/a/b", "f"));
  CHECK(pathMatches("data/", "/data", "f"));
  CHECK(pathMatches("/", "", "f"));
  CHECK(pathMatches("/runs/*/ckpt", "/runs/7/ckpt/x", "f"));
  CHECK(pathMatches("/data/**/*.jpg", "/data", "f.jpg"));
  CHECK(pathMatches("**/ckpt/**", "/a/b/ckpt", "f"));
  CHECK_FALSE(pathMatches("/data", "/database", "f"));
  CHECK_FALSE(pathMatches("/data/", "", "data"));
  CHECK_FALSE(pathMatches("/runs/*/ckpt", "/runs/7/8/ckpt", "f"));
  CHECK_FALSE(pathMatches("/data/*.jpg", "/data/a", "f.jpg"));
}

TEST_CASE("a temporary file matches by its final name") {
  for (const char* name : {"a.pt", "a.pt.tmp", "a.pt.tmp-17", "a.pt.part", ".a.pt.Xy12Zq"})
    CHECK(finalName(name) == "a.pt");
  for (const char* name : {".tmp", "a.template", "a.parts", ".bashrc"})
    CHECK(finalName(name) == name);
}

TEST_CASE("size rules split a layout unless the size is known, and the user's pool wins") {
  const auto rules =
      rulesOf("[[rule]]\nmax_size = '1M'\ntier = 'hot'\n[[rule]]\nmin_size = '10M'\ntier = 'cold'");
  const auto matching = DirectoryRules(rules, "").matching("f");
  const auto place = [&](Component component, std::optional<uint64_t> sizeBytes) {
    Layout layout{.components = {std::move(component)}};
    applyRules(layout, matching, rules.newFiles, sizeBytes, {"nvme", "ssd", "hdd"});
    return poolsOf(layout);
  };
  CHECK(place({.stripeBytes = 4 * kMiB}, std::nullopt) == "nvme@0 ssd@1 hdd@10 ");
  CHECK(place({}, kMiB) == "nvme@0 ");
  CHECK(place({}, 10 * kMiB) == "hdd@0 ");
  CHECK(place({.pool = "mine"}, std::nullopt) == "mine@0 ");
}

TEST_CASE("a move to another pool does not drop copies") {
  const Layout layout{.components = {{.chains = {replicatedChain(3, 1)}, .exists = {true}}}};
  const auto target = layoutInPool(layout, "hdd");
  CHECK(poolsOf(target) == "hdd@0 ");
  CHECK(target.components[0].copies == 3);
}

}  // namespace trainfs::tiering::rules_test
