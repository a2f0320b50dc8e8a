#include <algorithm>
#include <catch2/catch_test_macros.hpp>

#include "tfs/doctor/bundle.h"
#include "tfs/doctor/examination.h"

namespace trainfs::doctor_test {

using namespace trainfs::activity;
using namespace trainfs::tfs;

// Of 5 seconds.
Usage ostLoad(uint64_t requests, uint64_t wireUs, uint64_t diskUs) {
  Usage usage;
  usage[kReads] = usage[kOstRequests] = requests;
  usage[kReadBytes] = usage[kOstBytes] = requests * kMiB;
  usage[kWireTime] = requests * wireUs;
  usage[kDiskTime] = requests * diskUs;
  usage[kReadTime] = usage[kWireTime] + usage[kDiskTime];
  return usage;
}

// Eight OSTs on four nodes in two racks serve one mount, and all is well.
Observation busyCluster() {
  Observation seen{.mount = {.point = "/mnt", .fsname = "fs"}, .seconds = 5};
  seen.survey.mdts.emplace_back();
  auto& status = seen.survey.status;
  status.fsname = "fs";
  for (uint32_t i = 0; i < 8; ++i) {
    status.osts.push_back({.index = i,
                           .node = "n" + std::to_string(i / 2),
                           .rack = i < 4 ? "r0" : "r1",
                           .active = true,
                           .totalBytes = 1000,
                           .freeBytes = 500,
                           .availableBytes = 500});
    seen.change.osts.push_back({i, ostLoad(2000, 300, 500)});
    seen.osts[i].load.cpuBusy = 0.1;
  }
  seen.mounts.push_back({"gpu1:/mnt", "gpu1", ostLoad(16000, 300, 500)});
  seen.mounts[0].load.cpuBusy = seen.mounts[0].load.processCpus = 0.1;
  return seen;
}

std::string problemsOf(const Observation& seen) {
  std::string all;
  for (const auto& finding : examine(seen).findings)
    if (finding.isProblem()) all += (all.empty() ? "" : ", ") + finding.kind + " " + finding.target;
  return all;
}

TEST_CASE("an OST is slow beside its peers, but not if it is busier or in a pool of slower disks") {
  auto seen = busyCluster();
  CHECK(problemsOf(seen).empty());
  seen.change.osts[6].usage = seen.change.osts[7].usage = ostLoad(500, 300, 9000);
  CHECK(problemsOf(seen) == "ost_slow fs-OST0006, ost_slow fs-OST0007");
  seen.survey.status.config.pools = {{"hdd", {6, 7}}};
  CHECK(problemsOf(seen).empty());
  seen.change.osts[0].usage = ostLoad(20'000, 300, 9000);
  CHECK(problemsOf(seen).empty());
  seen.change.osts[0].usage = ostLoad(20'000, 300, 30'000);
  CHECK(problemsOf(seen) == "disk_busy fs-OST0000");
}

TEST_CASE("a full interface is named, and time on the wire counts only while the CPUs are free") {
  auto seen = busyCluster();
  for (auto& ost : seen.change.osts) ost.usage = ostLoad(2000, 8000, 500);
  auto& mount = seen.mounts[0];
  mount.usage = ostLoad(16000, 8000, 500);
  CHECK(problemsOf(seen) == "link_saturated gpu1:/mnt");
  mount.load.cpuBusy = 0.95;
  CHECK(problemsOf(seen).empty());
  mount.load = loadBetween(
      parseHostValues("host uptime_us 0\nhost net.rx_bytes.eth0.7 0\nhost net.tx_bytes.eth0.7 0\n"),
      parseHostValues("counter a 1\nhost uptime_us 1000000\nhost net.rx_bytes.eth0.7 3000000000\n"
                      "host net.tx_bytes.eth0.7 5\nhost net.speed_bits.eth0.7 25000000000\n"));
  CHECK(problemsOf(seen) == "link_saturated gpu1");
  CHECK(examine(seen).findings[0].evidence[0].find("eth0.7 receives 2.8 GiB/s") !=
        std::string::npos);
}

TEST_CASE("memory pressure, a busy MDS and a FUSE client at its limit each name their bottleneck") {
  const auto bottleneck = [](const Observation& seen) {
    return examine(seen).findings.at(0).bottleneck;
  };
  auto seen = busyCluster();
  seen.osts[2].load.memoryStalled = seen.osts[3].load.memoryStalled = 0.3;
  CHECK(problemsOf(seen) == "memory_pressure n1");
  CHECK(bottleneck(seen) == "memory");
  seen = busyCluster();
  seen.mdts[0].load.loopBusy = 0.95;
  CHECK(bottleneck(seen) == "mds");
  seen = busyCluster();
  seen.mounts[0].usage = {};
  seen.mounts[0].usage[kMetadataOps] = seen.mounts[0].usage[kMetadataTime] = 2'000'000;
  seen.mounts[0].load.processCpus = 6;
  CHECK(bottleneck(seen) == "fuse");
}

TEST_CASE("uneven fill and copies in one rack are found") {
  auto seen = busyCluster();
  auto& status = seen.survey.status;
  status.chains = {{.id = replicatedChain(2, 1), .members = {{0}, {4}}}};
  CHECK(problemsOf(seen).empty());
  status.chains.push_back({.id = replicatedChain(2, 2), .members = {{0}, {2}}});
  status.chains.push_back({.id = replicatedChain(2, 3), .members = {{0}, {1}}});
  status.osts[0].freeBytes = status.osts[0].availableBytes = 100;
  CHECK(problemsOf(seen) == "unbalanced fs, copies_in_one_rack fs, copies_on_one_node fs");
}

TEST_CASE("write-behind is suggested until the parameter is set, and is never a problem") {
  auto seen = busyCluster();
  const auto remedy = [&seen]() -> std::string {
    for (const auto& finding : examine(seen).findings)
      if (finding.kind == "no_write_behind") return finding.remedy;
    return {};
  };
  CHECK(problemsOf(seen).empty());
  CHECK(remedy().find("tfs upgrade, then tfs set_param write-behind=on") != std::string::npos);
  seen.survey.status.featureLevel = kLevelWriteBehind;
  CHECK(remedy().find(": tfs set_param write-behind=on") != std::string::npos);
  for (const uint64_t value : {0U, 1U}) {
    seen.survey.status.config.parameters = {{.name = kWriteBehind.name, .value = value}};
    CHECK(remedy().empty());
  }
}

TEST_CASE("the trash is suggested until the parameter is set") {
  auto seen = busyCluster();
  const auto isSuggested = [&seen] {
    return std::ranges::count(examine(seen).findings, "no_trash", &DoctorFinding::kind) == 1;
  };
  CHECK(isSuggested());
  for (const uint64_t value : {0U, 86400U}) {
    seen.survey.status.config.parameters = {{.name = kTrash.name, .value = value}};
    CHECK(!isSuggested());
  }
}

TEST_CASE("a fault of a thousand mounts is listed a few times") {
  auto seen = busyCluster();
  for (int i = 0; i < 1000; ++i)
    seen.mounts.push_back({std::to_string(i), "", {}, {{"clock_behind_ms", 5000}}});
  const auto exam = examine(seen);
  CHECK(std::ranges::count(exam.findings, "clock_skew", &DoctorFinding::kind) == 5);
  CHECK(exam.findings[4].evidence.back() == "995 more findings of this kind are not listed");
}

TEST_CASE("a hot file is named with a command that reaches all OSTs of its pool") {
  auto seen = busyCluster();
  for (auto& ost : seen.change.osts) ost.usage = ostLoad(ost.index == 0 ? 2000 : 0, 300, 500);
  seen.change.fileWindowMilliseconds = 5000;
  FileUse& file = seen.change.files.emplace_back(
      FileUse{.inode = {9},
              .readBytes = 2000 * kMiB,
              .requests = 2000,
              .sizeBytes = 2 * kGiB,
              .stripes = 4,
              .chain = {4},
              .threads = 8,
              .mounts = 8,
              .path = "/mnt/a model",
              .shape = {.stripes = 1, .chain = {0}, .stripeBytes = 4 * kMiB}});
  const auto advice = [&] {
    for (const auto& finding : examine(seen).findings)
      if (finding.check == "striping") return finding.kind + ": " + finding.remedy;
    return std::string();
  };
  CHECK(advice() == "single_stripe_file: tfs migrate -c -1 '/mnt/a model'");
  file.shape = {.stripes = 2, .chain = {0}, .stripeBytes = kGiB};
  CHECK(advice() == "hot_file: tfs migrate -c -1 -S 4M '/mnt/a model'");
  seen.filesElsewhere[9] = "/a model";
  CHECK(advice().ends_with("writable mount of fs: tfs migrate -c -1 -S 4M './a model'"));
  seen.survey.status.config.pools = {{.name = "two", .osts = {0, 1}}};
  file.shape.pool = "two";
  CHECK(advice().empty());
}

TEST_CASE("a remedy names a file by a mount that shows it and can change it") {
  const auto line = [](const char* source, const char* root, const char* point, const char* mode) {
    return MountLine{
        .root = root, .mountPoint = point, .options = mode, .type = "trainfs", .source = source};
  };
  const std::vector lines = {
      line("other:/fs", "/", "/other", "rw"), line("mds:/fs", "/", "/all", "ro,nodev"),
      line("mds:/fs/models", "/", "/models", "rw"), line("mds:/fs/home", "/ann", "/ann", "rw")};
  const Mount mount = mountFrom("mds:/fs");
  CHECK(writablePath(mount, lines, "/models/a") == "/models/a");
  CHECK(writablePath(mount, lines, "/home/ann/a") == "/ann/a");
  CHECK_FALSE(writablePath(mount, lines, "/models2/a"));
  CHECK_FALSE(writablePath(mount, lines, ""));
}

TEST_CASE("a bundle loses keys and secret settings, and nothing else") {
  CHECK(
      withoutSecrets("a = 1\n-----BEGIN X-----\nkey\n-----END X-----\n#Alert-Webhook='https://x'\n"
                     "alert-command = '''\nmail -p pass\n'''\nb = 2\n") ==
      "a = 1\n(removed from the bundle)\n#Alert-Webhook= (removed from the bundle)\n"
      "alert-command = (removed from the bundle)\nb = 2\n");
}

}  // namespace trainfs::doctor_test
