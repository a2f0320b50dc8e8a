// The rules of tfs health for conditions that are slow to produce with real servers.
#include <catch2/catch_test_macros.hpp>

#include "admin/health/diagnosis.h"
#include "admin/output/plain_text.h"

namespace trainfs::tfs::health_test {

TEST_CASE("each unhealthy condition makes exactly one finding") {
  const Mount mount{.point = "/mnt/it's", .source = "mds1:/trainfs", .fsname = "trainfs"};
  const TargetStatus target{.active = true,
                            .totalBytes = 100,
                            .freeBytes = 6,
                            .availableBytes = 6,
                            .files = 100,
                            .freeFiles = 6};
  const ReplicaSurvey replica{.address = {"mds1", 7171}, .highestLevel = kFeatureLevelMax};
  ClusterSurvey survey{.mdts = {{0, {replica, replica, replica}}},
                       .status = {.fsname = "trainfs", .mdts = {target}, .osts = {target, target}}};
  auto& replicas = survey.mdts[0].replicas;
  auto& osts = survey.status.osts;
  replicas[0].term = 1;
  osts[1].index = 1;
  survey.status.featureLevel = kFeatureLevelMax;
  std::map<uint32_t, std::string> unreachable;
  REQUIRE(diagnose(mount, survey, unreachable).empty());

  auto expect = [&](const std::string& kind, Severity severity) {
    const auto findings = diagnose(mount, survey, unreachable);
    REQUIRE(findings.size() == 1);
    CHECK(findings[0].kind == kind);
    CHECK(findings[0].severity == severity);
    return findings[0];
  };
  SECTION("no leader although all are up") {
    replicas[0].term = 0;
    expect("no_leader", Severity::kUnavailable);
  }
  SECTION("lag") {
    replicas[2].lagEntries = 7;
    expect("replica_lag", Severity::kDegraded);
  }
  SECTION("a damaged replica") {
    replicas[2].error = "it is damaged";
    replicas[2].condition = {.fault = ReplicaFault::kDamaged, .detail = "page 7"};
    CHECK(expect("replica_damaged", Severity::kDegraded).cause == "page 7");
  }
  SECTION("a full follower") {
    replicas[2].condition = {.isFull = true, .storeBytes = kGiB};
    expect("replica_space", Severity::kDegraded);
  }
  SECTION("no room for a copy") {
    replicas[2].condition = {.storeBytes = 2 * kGiB, .availableBytes = kGiB};
    expect("replica_space", Severity::kNotice);
  }
  SECTION("a full MDT") {
    survey.status.mdts[0].availableBytes = 0;
    CHECK(expect("space_low", Severity::kDegraded).target == "trainfs-MDT0000");
  }
  SECTION("a full OST") {
    osts[1].freeBytes = osts[1].availableBytes = 5;
    const auto remedy = expect("space_low", Severity::kDegraded).remedy;
    CHECK(remedy.ends_with("tfs find '/mnt/it'\\''s' -type f -ost 1"));
  }
  SECTION("few inodes") {
    osts[0].freeFiles = 5;
    expect("inodes_low", Severity::kDegraded);
  }
  SECTION("a failed disk") {
    osts[1].diskFault = "/srv/ost1: writes hang";
    osts[1].scrub.corrupt = 3;
    CHECK(expect("disk_failed", Severity::kDegraded).cause.ends_with(osts[1].diskFault));
  }
  SECTION("a working disk beside a hung one") {
    osts[1].active = false;
    osts[1].diskFault = "its server is blocked by the hung disk of trainfs-OST0000";
    CHECK(expect("ost_down", Severity::kDegraded).remedy.find("lost") == std::string::npos);
  }
  SECTION("a firewall") {
    unreachable[1] = "oss1:7180: timed out";
    expect("ost_unreachable", Severity::kDegraded);
  }
  SECTION("an OSS with two OSTs at its limit") {
    for (auto& ost : osts) ost.connections.refused = 1;
    expect("connections_refused", Severity::kDegraded);
  }
  SECTION("an old MDS") {
    replicas[1].highestLevel = 0;
    expect("old_program", Severity::kNotice);
  }
  SECTION("a lower feature level") {
    survey.status.featureLevel = 0;
    expect("upgrade_available", Severity::kNotice);
  }
}

TEST_CASE("names from other nodes cannot control the terminal") {
  CHECK(printable("a\x1b[2J\nä") == "a\\x1b[2J\\x0aä");
}

TEST_CASE("missing authentication is only a notice") {
  const TargetStatus target{.active = true};
  const ReplicaSurvey leader{.term = 1, .highestLevel = kFeatureLevelMax};
  ClusterSurvey survey{
      .mdts = {{0, {leader}}},
      .status = {.mdts = {target}, .osts = {target}, .featureLevel = kFeatureLevelMax}};
  const auto notices = [&survey] {
    std::string kinds;
    for (const auto& finding : diagnose({}, survey, {}))
      kinds += finding.severity == Severity::kNotice ? finding.kind : "worse";
    return kinds;
  };
  CHECK(notices().empty());
  survey.status.listensBeyondLoopback = true;
  CHECK(notices() == "auth_off");
  survey.status.authMode = auth::Mode::kOptional;
  CHECK(notices() == "auth_optional");
  survey.status.authMode = auth::Mode::kRequired;
  CHECK(notices().empty());
}

TEST_CASE("a terminal gets whole characters and no control sequence") {
  TerminalFilter filter;
  CHECK(filter.pass("a\t\x1b\n\xc3") == "a\t\\x1b\n");
  CHECK(filter.pass("\xa4\xe2\x80") == "ä");
  CHECK(filter.pass("\xae") == "\\xe2\\x80\\xae");
}

}  // namespace trainfs::tfs::health_test
