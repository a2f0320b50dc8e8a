// tfs health: says whether all is well, and otherwise what to do.
#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "tfs/access/file_systems.h"
#include "tfs/cli/command.h"
#include "tfs/cli/json_text.h"
#include "tfs/cli/plain_text.h"
#include "tfs/status/diagnosis.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kName = "health";

constexpr option kLongOptions[] = {{"json", no_argument, nullptr, kLongJson},
                                   {"help", no_argument, nullptr, kLongHelp},
                                   {nullptr, 0, nullptr, 0}};

// By Severity.
constexpr const char* kStateNames[] = {"healthy", "degraded", "unavailable"};
constexpr const char* kSeverityNames[] = {"notice", "degraded", "unavailable"};

struct Report {
  ClusterSurvey survey;
  std::vector<HealthFinding> findings;

  int state() const { return findings.empty() ? 0 : static_cast<int>(findings[0].severity); }
};

nlohmann::json reportJson(const Mount& mount, const Report& report) {
  auto findings = nlohmann::json::array();
  for (const auto& finding : report.findings)
    findings.push_back({{"severity", kSeverityNames[static_cast<int>(finding.severity)]},
                        {"kind", finding.kind},
                        {"target", finding.target},
                        {"cause", finding.cause},
                        {"effect", finding.effect},
                        {"remedy", finding.remedy}});
  return {{"fsname", mount.fsname},
          {"source", mount.source},
          {"state", kStateNames[report.state()]},
          {"findings", findings}};
}

void printReport(const Mount& mount, const Report& report) {
  const auto& status = report.survey.status;
  size_t replicas = 0, replicasUp = 0;
  for (const auto& mdt : report.survey.mdts) {
    replicas += mdt.replicas.size();
    replicasUp += mdt.upCount();
  }
  std::printf("%s is %s (MDT replicas up: %zu of %zu", printable(mount.fsname).c_str(),
              kStateNames[report.state()], replicasUp, replicas);
  if (status.error.empty())
    std::printf(", OSTs up: %td of %zu, clients: %zu",
                std::ranges::count_if(status.osts, &TargetStatus::active), status.osts.size(),
                status.sessions.size());
  std::puts(")");
  for (const auto& finding : report.findings)
    std::printf("\n%s: %s\n  cause:  %s\n  effect: %s\n  remedy: %s\n",
                kSeverityNames[static_cast<int>(finding.severity)],
                printable(finding.target).c_str(), printable(finding.cause).c_str(),
                finding.effect.c_str(), printable(finding.remedy).c_str());
}

int run(int argc, char** argv) {
  bool json = false;
  OptionReader reader(argc, argv, ":h", kLongOptions);
  for (int option; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(kName, reader.complaint(option));
    if (option != kLongJson) return std::fputs(kHealth.help, stdout), 0;
    json = true;
  }
  const std::vector<std::string> words(argv + reader.firstPositional(), argv + argc);
  auto all = nlohmann::json::array();
  int worst = 0;
  const int error = forEachSource(kName, words, [&](const Mount& mount) {
    if (mount.fsname.empty())
      return usageError(kName, "'" + mount.source + "' is not of the form HOST[,HOST...]:/FSNAME");
    Report report{.survey = surveyCluster(mount)};
    report.findings = diagnose(mount, report.survey, probeOsts(portsInUse(report.survey.status)));
    worst = std::max(worst, report.state());
    if (json)
      all.push_back(reportJson(mount, report));
    else
      printReport(mount, report);
    return 0;
  });
  if (json) std::printf("%s\n", jsonBlock(all).c_str());
  return error != 0 ? error : worst;
}

constexpr const char* kHelp = R"(Usage: tfs health [--json] [PATH|SOURCE]
Checks quorum, leaders, replica lag, OSTs, refused targets, connection limits, space and versions.
Each finding names the target, the cause, the effect and a remedy. PATH is any path on the file
system (default: all that are mounted). With a SOURCE, HOST[,HOST...]:/FSNAME, no mount is needed.

The exit status is 0 if the file system is healthy, 1 if it is degraded and 2 if it is unavailable.

      --json             print JSON

Examples:
  tfs health
  tfs health --json mds1,mds2,mds3:/trainfs
)";

}  // namespace

const Command kHealth = {kName, "say whether all is well, and what to do if not", kHelp, run};

}  // namespace trainfs::tfs
