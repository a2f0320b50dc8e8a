// What tfs decides for erasure-coded files.
#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <string>

#include "striping/encoding.h"
#include "tfs/move/file_plan.h"
#include "tiering/parity_rule.h"
#include "tiering/rule_file.h"

namespace trainfs::tfs::parity_test {
namespace {

constexpr ParityCode kCode{.data = 4, .parity = 2};

Layout withThreeCopies() {
  Component component{.stripeBytes = kMiB, .pool = "fast"};
  component.stripeCount = 1;
  component.chains = {replicatedChain(3, 1)};
  component.exists = {true};
  Layout layout{.components = {component}};
  layout.parity = kCode;
  return layout;
}

Layout encodedLayout() {
  Layout layout = striping::encodingTarget(withThreeCopies(), kCode, kGiB, "fast");
  layout.components.back().chains = {parityGroup(kCode, 1)};
  layout.components.back().exists = {true};
  return layout;
}

FilePlan planOf(const Layout& present, const LayoutChange& change, uint64_t sizeBytes = kGiB) {
  return planFor(present, sizeBytes, change, change.isEmpty(), ClusterStatus());
}

}  // namespace

TEST_CASE("codes have several spellings", "[parity]") {
  for (const char* text : {"4+2", "4 + 2", "4:2", "4,2", "EC_4P2", "rs-4-2", "ec4+2"})
    REQUIRE(tiering::parseCodeChoice(text) == kCode);
  REQUIRE(tiering::parseCodeChoice("None") == ParityCode{});
  for (const char* text : {"", "ec", "4", "2+4", "8+2", "4+2+1", "260+2", "-4+2"})
    REQUIRE_FALSE(tiering::parseCodeChoice(text).has_value());
}

TEST_CASE("migrate encodes only large files that are not encoded so", "[parity]") {
  const LayoutChange change{.parity = kCode};
  const FilePlan plan = planOf(withThreeCopies(), change);
  REQUIRE(plan.kind == FilePlan::Kind::kEncode);
  REQUIRE(plan.pool() == "fast");
  REQUIRE(planOf(withThreeCopies(), change, (16 * kMiB) - 1).kind == FilePlan::Kind::kTooSmall);
  REQUIRE(planOf(encodedLayout(), change).kind == FilePlan::Kind::kInPlace);
}

TEST_CASE("migrate decodes a file only when it is asked for copies", "[parity]") {
  REQUIRE(planOf(encodedLayout(), {}).kind == FilePlan::Kind::kInPlace);
  const Layout cold{.components = {{.stripeBytes = kMiB, .pool = "cold"}}};
  const FilePlan moved = planOf(encodedLayout(), {.layout = cold, .hasPool = true});
  REQUIRE(moved.kind == FilePlan::Kind::kEncode);
  REQUIRE(moved.pool() == "cold");
  REQUIRE_FALSE(planOf(encodedLayout(), {.addedCopies = -1}).error.empty());

  const FilePlan decoded = planOf(encodedLayout(), {.parity = ParityCode{}});
  REQUIRE(decoded.hasWork());
  REQUIRE(decoded.kind == FilePlan::Kind::kMove);
  REQUIRE(decoded.target.components.front().copies == 3);
  REQUIRE(decoded.target.parity == ParityCode{});
}

TEST_CASE("migrate removes the setting of a file only when it is asked to", "[parity]") {
  const FilePlan cleared = planOf(withThreeCopies(), {.parity = ParityCode{}});
  REQUIRE(cleared.hasWork());
  REQUIRE(cleared.target.parity == ParityCode{});
  REQUIRE(planOf(withThreeCopies(), {}).target.parity == kCode);
  const Layout plain{.components = {{.stripeBytes = kMiB}}};
  const LayoutChange byTemplate{.scope = LayoutChange::Scope::kWhole, .layout = plain};
  REQUIRE(planOf(withThreeCopies(), byTemplate).target.parity == kCode);
}

TEST_CASE("the saving follows the copies and the allocated bytes", "[parity]") {
  REQUIRE(tiering::bytesSavedBy(kCode, withThreeCopies(), kGiB, kGiB) == int64_t{3} << 29U);
  REQUIRE(tiering::bytesSavedBy(kCode, encodedLayout(), kGiB, 2 * kMiB) == int64_t{3} << 20U);
}

TEST_CASE("a tier rule names a code", "[parity]") {
  const std::string text =
      "[tiers]\ncold = 'hdd'\n[[rule]]\npath = '/old'\nmin_size = '1G'\ntier = 'cold'\n";
  const auto parsed = tiering::parseRuleFile("f", text + "parity = '4+2'", nullptr);
  REQUIRE(parsed.error.empty());
  const tiering::Rules& rules = parsed.file.rules;
  REQUIRE(tiering::decodeRules(tiering::encodeRules(rules)) == rules);
  REQUIRE(tiering::codeByRule(rules, "old/run/a.pt", kGiB) == kCode);
  REQUIRE(tiering::codeByRule(rules, "old/run/a.pt", kGiB - 1) == ParityCode{});
  REQUIRE(tiering::codeByRule(rules, "a.pt", kGiB) == ParityCode{});
  // Without a code, the record stays readable for older programs.
  REQUIRE(tiering::encodeRules(tiering::parseRuleFile("f", text, nullptr).file.rules)[0] == 1);
}

}  // namespace trainfs::tfs::parity_test
