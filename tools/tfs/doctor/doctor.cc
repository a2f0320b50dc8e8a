#include "tfs/doctor/doctor.h"

#include <spdlog/fmt/chrono.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <ctime>
#include <nlohmann/json.hpp>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/key_choice.h"
#include "admin/health/health_report.h"
#include "admin/output/counts.h"
#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/table.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/doctor/bundle.h"
#include "tfs/doctor/examination.h"

namespace trainfs::tfs {
namespace {

constexpr uint64_t kDoctorSecondsMax = 300;

struct DoctorRequest {
  uint64_t durationSeconds = 5;
  std::optional<std::string> bundle;
  bool json = false;
};

const char* resultOf(const Examination& exam, const DoctorCheck& check) {
  const auto worst = std::ranges::find(exam.findings, check.name, &DoctorFinding::check);
  if (worst != exam.findings.end()) return worst->isProblem() ? "problem" : "advice";
  if (!check.wasRun) return "skipped";
  return check.gaps.empty() ? "ok" : "partial";
}

std::string bottleneckOf(const Examination& exam) {
  for (const auto& finding : exam.findings)
    if (finding.isProblem() && !finding.bottleneck.empty()) return finding.bottleneck;
  return {};
}

// Checks with the same reason share a line.
std::string uncheckedText(const Examination& exam) {
  std::vector<Unchecked> lines;
  for (const auto& each : exam.unchecked()) {
    const auto same = std::ranges::find(lines, each.reason, &Unchecked::reason);
    if (same == lines.end())
      lines.push_back(each);
    else
      same->check += ", " + each.check;
  }
  std::string text = lines.empty() ? "" : "\nNot checked\n";
  for (const auto& line : lines) text += "  " + printable(line.check + ": " + line.reason) + "\n";
  return text;
}

std::string verdictOf(const Examination& exam) {
  const auto problems = std::ranges::count_if(exam.findings, &DoctorFinding::isProblem);
  if (problems != 0) return counted(problems, "problem");
  const auto open = std::ranges::count_if(
      exam.checks, [](const DoctorCheck& check) { return !check.wasRun || !check.gaps.empty(); });
  if (open == 0) return "no problems found";
  return fmt::format("{} of {} checks could not be completed; the others found no problem", open,
                     exam.checks.size());
}

std::string headline(const Examination& exam) {
  using namespace activity;
  const Observation& seen = exam.seen;
  std::string text = seen.mount.fsname + ": " + verdictOf(exam);
  if (const auto bottleneck = bottleneckOf(exam); !bottleneck.empty())
    text += "; bottleneck: " + bottleneck;
  text = printable(text) + "\n";
  if (seen.error != 0)
    return text + "The load was not checked: " + printable(seen.whyNoLoad) + "\n";
  const Usage& all = seen.change.total;
  const Waiting waiting = waitingIn(seen);
  text += fmt::format("Load over {:.0f} s: read {}, write {}, {} metadata operations/s\n",
                      seen.seconds, formatByteRate(seen.perSecond(all[kReadBytes])),
                      formatByteRate(seen.perSecond(all[kWriteBytes])),
                      formatCount(seen.perSecond(all[kMetadataOps])));
  if (waiting.mostlyFor.empty()) return text + "Jobs are not waiting for this file system.\n";
  return text + fmt::format("On average {:.2f} threads wait for it, mostly for: {}\n",
                            waiting.threads, waiting.mostlyFor);
}

std::string reportText(const Examination& exam) {
  std::string text = headline(exam), advice;
  size_t number = 0;
  for (const auto& finding : exam.findings) {
    if (!finding.isProblem()) {
      advice += fmt::format("  * {}: {}\n    remedy: {}\n", printable(finding.summary),
                            printable(finding.evidence.front()), printable(finding.remedy));
      continue;
    }
    const auto about = finding.rank == Rank::kHealth ? finding.target + ": " : "";
    text +=
        fmt::format("\n{}. {} [{}]\n", ++number, printable(about + finding.summary), finding.kind);
    for (const auto& line : finding.evidence)
      text += (&line == finding.evidence.data() ? "   evidence: " : "             ") +
              printable(line) + "\n";
    text += "   remedy:   " + printable(finding.remedy) + "\n";
  }
  std::vector<TableRow> rows;
  for (const auto& check : exam.checks)
    rows.push_back({resultOf(exam, check), check.name, check.wasRun ? check.detail : "see above"});
  text += uncheckedText(exam) + "\nChecks\n";
  for (const auto& line : layOutTable(rows, "lll")) text += "  " + line + "\n";
  return advice.empty() ? text : text + "\nAdvice\n" + advice;
}

nlohmann::json reportJson(const Examination& exam) {
  const Observation& seen = exam.seen;
  auto problems = nlohmann::json::array(), advice = problems, checks = problems;
  for (const auto& each : exam.findings)
    (each.isProblem() ? problems : advice)
        .push_back({{"kind", each.kind},
                    {"check", each.check},
                    {"bottleneck", textOrNull(each.bottleneck)},
                    {"target", each.target},
                    {"summary", each.summary},
                    {"evidence", each.evidence},
                    {"remedy", each.remedy}});
  for (const auto& check : exam.checks)
    checks.push_back(
        {{"name", check.name}, {"result", resultOf(exam, check)}, {"detail", check.detail}});
  auto servers = nlohmann::json::object();
  for (const auto& [index, mdt] : seen.mdts)
    servers[targetLabel(seen.mount.fsname, "MDT", index)] = hostLoadJson(mdt.load);
  for (const auto& [index, ost] : seen.osts) servers[exam.ostName(index)] = hostLoadJson(ost.load);
  const Waiting waiting = waitingIn(seen);
  return {
      {"fsname", seen.mount.fsname},
      {"seconds", seen.seconds},
      {"bottleneck", textOrNull(bottleneckOf(exam))},
      {"waiting", {{"threads", waiting.threads}, {"mostly_for", textOrNull(waiting.mostlyFor)}}},
      {"findings", problems},
      {"advice", advice},
      {"checks", checks},
      {"unchecked", uncheckedJson(exam.unchecked())},
      {"servers", servers}};
}

int examineAndReport(const Mount& mount, const DoctorRequest& request) {
  if (mount.fsname.empty())
    return usageError(kDoctor.name,
                      "'" + mount.source + "' is not of the form HOST[,HOST...]:/FSNAME");
  const Observation seen = observe(mount, std::chrono::seconds(request.durationSeconds));
  // EPERM would read as "problems found".
  if (const auto& reason = seen.survey.status.error; isDenial(reason))
    return failure(kDoctor.name, mount.source + ": cannot check: " + reason, EACCES);
  const Examination exam = examine(seen);
  const std::string text = reportText(exam), json = jsonBlock(reportJson(exam)) + "\n";
  std::fputs((request.json ? json : text).c_str(), stdout);
  if (request.bundle) {
    const auto path = !request.bundle->empty()
                          ? *request.bundle
                          : fmt::format("trainfs-bundle-{:%Y%m%dT%H%M%S}.tar.gz",
                                        fmt::gmtime(std::time(nullptr)));
    const auto wrong = writeBundle(mount, path, {{"doctor.txt", text}, {"doctor.json", json}});
    if (!wrong.empty()) return failure(kDoctor.name, wrong, EIO);
    warning(kDoctor.name,
            "wrote " + path + "; it has no keys, but the names of hosts, users, jobs and files");
  }
  if (!seen.health.empty() && seen.health.front().severity == Severity::kUnavailable) return 2;
  if (std::ranges::any_of(exam.findings, &DoctorFinding::isProblem)) return 1;
  return seen.error == EPERM ? EACCES : seen.error;
}

int runDoctor(int argc, char** argv) {
  DoctorRequest request;
  const auto takeDuration = [&](const std::string& value) -> std::string {
    auto& seconds = request.durationSeconds;
    if (parseDuration(value, seconds) && seconds >= 2 && seconds <= kDoctorSecondsMax) return {};
    return "invalid time '" + value + "' for --duration; expected 2 to 300 seconds";
  };
  const auto takeBundle = [&](const char* path) {
    request.bundle = path != nullptr ? path : "";
    return std::string();
  };
  const OptionTable table = {{"duration", 'd', takeDuration},
                             {"bundle", 0, takeBundle, optional_argument},
                             {"json", 0, request.json}};
  auto [exitStatus, words] = readCommandLine(kDoctor, argc, argv, table);
  if (exitStatus) return *exitStatus;
  // As in `--bundle report.tar.gz`.
  const auto archive = std::ranges::find_if(words, [](const std::string& word) {
    return word.ends_with(".tar.gz") || word.ends_with(".tgz");
  });
  if (request.bundle == "" && archive != words.end()) {
    request.bundle = *archive;
    words.erase(archive);
  }
  return withOneSource(kDoctor.name, words,
                       [&](const Mount& mount) { return examineAndReport(mount, request); });
}

constexpr const char* kDoctorHelp = R"(Usage: tfs doctor [OPTION]... [PATH|SOURCE]
Watches the file system for a few seconds, and names the bottleneck with the evidence and a remedy.
Run it while the slow job runs, as root or with an admin key. It checks health, disks, the network,
memory, the MDS, FUSE, access patterns, striping, caches, balance, the placement of copies, readiness
for failover, write-behind, the trash, clocks and kernel features. It names each check that it could
not complete, and changes nothing.

The exit status is 0 if it finds no problem, 1 if it finds one, and 2 if the file system is
unavailable. Advice does not count as a problem.

  -d, --duration TIME    how long to watch, 2 to 300 seconds (default: 5)
      --json             print JSON
      --bundle[=FILE]    also write an archive for a bug report, without keys
                         (default: trainfs-bundle-TIME.tar.gz)

Examples:
  tfs doctor
  tfs doctor --duration 30 --bundle=report.tar.gz mds1,mds2,mds3:/trainfs
)";

}  // namespace

const Command kDoctor = {"doctor", "find the bottleneck, and say what would help", kDoctorHelp,
                         runDoctor};

}  // namespace trainfs::tfs
