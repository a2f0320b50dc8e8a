// The command line of tfs migrate, the layouts that it chooses, and the space that they need.
#include <catch2/catch_test_macros.hpp>
#include <sstream>

#include "lib/cpp/seed.h"
#include "striping/layout.h"
#include "striping/layout_text.h"
#include "tfs/move/migrate_options.h"
#include "tfs/move/migration_report.h"
#include "tfs/move/space_need.h"
#include "tree/mount_job.h"

namespace trainfs::tfs::migrate_test {

template <typename Parse>
auto withWords(const std::string& line, Parse parse) {
  std::istringstream stream("migrate " + line);
  std::vector<std::string> words;
  for (std::string word; stream >> word;) words.push_back(word);
  std::vector<char*> argv;
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  return parse(static_cast<int>(words.size()), argv.data());
}

LayoutChange changeOf(const std::string& options) {
  const auto request = withWords(options + " file", parseMigrate);
  REQUIRE(request.error.empty());
  return request.migration.change;
}

Layout layoutFrom(const std::string& text) {
  const auto parsed = striping::parseLayout(text, striping::StateFields::kKeep);
  INFO(parsed.error);
  REQUIRE(parsed.error.empty());
  return parsed.layout;
}

// Four OSTs with 100 MiB free. Pool cold has the last two.
ClusterStatus fourOsts() {
  ClusterStatus status{.featureLevel = kLevelRelocation};
  for (uint32_t ost = 0; ost < 4; ++ost)
    status.osts.push_back({.index = ost,
                           .node = "n" + std::to_string(ost),
                           .active = true,
                           .availableBytes = 100 * kMiB});
  status.config.pools = {{"cold", {2, 3}}};
  return status;
}

bool isSkipped(const std::string& layout, const std::string& options) {
  const auto present = layoutFrom(layout);
  const auto change = changeOf(options);
  return isInPlace(present, targetFor(present, change, fourOsts()).layout, change, fourOsts());
}

TEST_CASE("only -m selects the migration of directory entries") {
  for (const char* line : {"-m 1 d", "-c -1 -m0 d", "d -dm1", "--mdt-count 2 --mdt-index=1 d"})
    CHECK(withWords(line, namesMdt));
  for (const char* line : {"-S1m f", "-pmedium f", "-p -m f", "-W5m f", "-c 2 -- -m"})
    CHECK_FALSE(withWords(line, namesMdt));
}

TEST_CASE("a bandwidth is MiB per second unless it has a unit") {
  CHECK(parseBandwidth("100") == 100 * kMiB);
  CHECK(parseBandwidth("0.5") == kMiB / 2);
  CHECK(parseBandwidth("500K") == 500 * kKiB);
  CHECK(parseBandwidth("2GB/s") == 2 * kGiB);
  for (const char* text : {"", "fast", "-1", "0x10", "1e30", "5/s/s", "100Mbit"})
    CHECK_FALSE(parseBandwidth(text));
}

TEST_CASE("a migration keeps what its options leave open") {
  const auto present = layoutFrom(
      "end=64K pattern=mdt\nend=4M stripe_size=1M pool=cold chains=2\n"
      "stripe_size=2M stripe_count=2 pool=cold chains=2,3");
  const auto expect = [&](const std::string& options, const std::string& rest) {
    INFO(options);
    CHECK(striping::formatLayout(targetFor(present, changeOf(options), fourOsts()).layout) ==
          striping::formatLayout(layoutFrom("end=64K pattern=mdt\n" + rest)));
  };
  expect("-c 2", "stripe_size=2M stripe_count=2 pool=cold copies=1");
  expect("-c 0 -p none", "stripe_size=2M copies=1");
  expect("-o 0", "stripe_size=2M osts=0 copies=1");
  expect("--copies 2",
         "end=4M stripe_size=1M pool=cold copies=2\n"
         "stripe_size=2M stripe_count=2 pool=cold copies=2");
  expect("-p none", "end=4M stripe_size=1M copies=1\nstripe_size=2M stripe_count=2 copies=1");
  expect("-E 8M -E -1 -c 2", "end=8M pool=cold copies=1\nstripe_count=2 pool=cold copies=1");
}

TEST_CASE("a file is skipped only if its data is where the options want it") {
  const std::string split = "end=192K stripe_size=1M chains=0\nstripe_size=1M chains=1";
  CHECK(isSkipped(split, "-c 1"));
  CHECK_FALSE(isSkipped(split, "-o 0"));
  CHECK_FALSE(isSkipped(split, "--to-node n0"));
  CHECK(isSkipped("chains=1", "--to-node n1"));
  CHECK_FALSE(isSkipped("chains=1", "-E 4M -E -1"));
  CHECK(isSkipped("stripe_count=2 pool=cold chains=2,3", "-c -1"));
  CHECK_FALSE(isSkipped("stripe_count=2 chains=2,3", "-c -1"));
  CHECK_FALSE(isSkipped("pool=cold chains=1", "-p cold"));  // OST 1 has left the pool
}

TEST_CASE("the space of moved files counts for the following ones") {
  const auto status = fourOsts();
  const auto shortage = [&](const std::string& layout, const std::string& options) {
    const auto present = layoutFrom(layout);
    const auto change = changeOf(options);
    SpaceNeed need(change, status);
    for (int file = 0; file < 5; ++file)
      need.add(present, targetFor(present, change, status).layout, {50 * kMiB, 50 * kMiB});
    return need.shortage();
  };
  CHECK(shortage("chains=2", "-p cold").empty());
  CHECK(shortage("chains=0", "-p cold") ==
        "not enough space in pool cold: 250.0 MiB needed, 200.0 MiB available, 50.0 MiB missing");
  CHECK(shortage("chains=0", "--copies 3").ends_with("150.0 MiB missing"));
  CHECK(shortage("chains=0", "--to-node n1").starts_with("not enough space on node n1"));
}

TEST_CASE("the progress bar shows the share, the rate and the time left") {
  const MigrationTotals totals{
      .plannedFiles = 8, .plannedBytes = 400 * kMiB, .movedFiles = 2, .seconds = 10};
  CHECK(progressBar(totals, 100 * kMiB) ==
        "[#####---------------] 25% 2/8 files, 10.0 MiB/s, 30s left");
  CHECK(progressBar(totals, 500 * kMiB).starts_with("[####################] 100%"));
}

TEST_CASE("any command line gives an error or a valid layout that keeps the MDT's part") {
  SEEDED(random);
  std::istringstream stream(
      "-c2 -c0 -c-1 -S64K -S3M -S0 -i1 -o3,1 -pcold -pnone -E64K -E1M -E-1 -Lmdt -N -N2 --copies=3 "
      "--to-node=n1 --to-rack= -W -W1.5 -j0 -d -b --force --copy -- - --m 7");
  std::vector<std::string> words;
  for (std::string word; stream >> word;) words.push_back(word);
  const std::vector layouts = {layoutFrom("chains=1"), layoutFrom("end=64K pattern=mdt"),
                               layoutFrom("end=64K pattern=mdt\nend=1M chains=0\nstripe_count=-1"),
                               layoutFrom("end=192K stripe_size=1M chains=0\nchains=1")};
  int accepted = 0;
  for (int round = 0; round < 5000; ++round) {
    std::string line;
    for (auto count = random.between(0, 5); count > 0; --count)
      line += words[random.between(0, words.size() - 1)] + " ";
    INFO(line);
    const auto request = withWords(line + "file", parseMigrate);
    if (!request.error.empty() || !request.copyFrom.empty()) continue;
    const Layout& present = layouts[random.between(0, layouts.size() - 1)];
    const auto target = targetFor(present, request.migration.change, fourOsts());
    if (!target.error.empty()) continue;
    ++accepted;
    REQUIRE(striping::parseLayout(striping::formatLayout(target.layout)).layout == target.layout);
    REQUIRE(striping::bytesOnMdt(target.layout, {0, kMiB}) ==
            striping::bytesOnMdt(present, {0, kMiB}));
  }
  CHECK(accepted > 500);
}

}  // namespace trainfs::tfs::migrate_test
