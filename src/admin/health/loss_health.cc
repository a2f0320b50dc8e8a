#include "admin/health/loss_health.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <functional>
#include <iterator>
#include <utility>

#include "activity/wire.h"
#include "admin/cluster/call_leader.h"
#include "admin/health/backup_health.h"
#include "admin/health/leader_check.h"
#include "admin/output/plain_text.h"
#include "trainfs/base/stable_sort.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kLossesCheck = "losses";
constexpr size_t kLossFindingsMax = 16;  // of each kind

std::string examplesOfLoss(const activity::Loss& loss) {
  std::string text;
  for (const auto& example : loss.examples)
    text += (text.empty() ? "; for example " : ", ") + printable(example);
  return text;
}

HealthFinding lostChangesFinding(const activity::Loss& loss) {
  return {.severity = Severity::kNotice,
          .kind = "changes_lost",
          .target = "client " + printable(loss.client),
          .cause = fmt::format("lost changes: {}, the last at {}{}", loss.count,
                               utcText(loss.timeSeconds), examplesOfLoss(loss)),
          .effect = "files that jobs wrote on that node may be missing or incomplete",
          .remedy =
              "search that client's log for 'lost change', and write those files again; this "
              "notice ends a day after the loss"};
}

HealthFinding abandonedHoldsFinding(const activity::Loss& loss) {
  return {.severity = Severity::kNotice,
          .kind = "changes_unconfirmed",
          .target = "client " + printable(loss.client),
          .cause = fmt::format("its session ended at {} while it was changing directories: {}{}",
                               utcText(loss.timeSeconds), loss.count, examplesOfLoss(loss)),
          .effect =
              "its last changes there may be lost; the first rename of such a tree by another "
              "client fails with EIO",
          .remedy =
              "check or remove what its jobs were writing; this notice ends after an hour, or when "
              "the directories are removed"};
}

// Alerts tell findings apart by their targets, so each client gets one, with its latest time.
void addLossFindings(std::vector<activity::Loss> losses,
                     HealthFinding (*describe)(const activity::Loss&),
                     std::vector<HealthFinding>& findings) {
  stableSort(losses, std::greater{}, &activity::Loss::timeSeconds);
  std::vector<activity::Loss> byClient;
  for (auto& loss : losses) {
    const auto known = std::ranges::find(byClient, loss.client, &activity::Loss::client);
    if (known == byClient.end())
      byClient.push_back(std::move(loss));
    else
      known->count += loss.count;
  }
  for (size_t i = 0; i < std::min(byClient.size(), kLossFindingsMax + 1); ++i)
    findings.push_back(describe(byClient[i]));
  if (byClient.size() <= kLossFindingsMax) return;
  findings.back().target = "further clients";
  findings.back().cause =
      fmt::format("the same holds for at least {} more; the MDS's log names them",
                  byClient.size() - kLossFindingsMax);
}

// An older MDS replies with an empty view, or with EINVAL if it does not serve MDT0.
Failure askLosses(const Mount& mdt, bool showsPaths, activity::View& all) {
  activity::Query query{.parts = activity::Query::kLosses};
  if (showsPaths) query.parts |= activity::Query::kLossPaths;
  const auto call = [&](MdsConnection& connection) -> Failure {
    auto request = connection.mds().activityRequest();
    activity::encode(query, request.getQuery());
    const auto reply = connection.call(request);
    if (reply.getError() == EPERM) return {EPERM, onlyAdminMay(mdt, "list lost changes")};
    if (reply.getError() != 0) return {};
    auto view = activity::decodeView(reply.getActivity());
    std::ranges::move(view.losses, std::back_inserter(all.losses));
    std::ranges::move(view.abandoned, std::back_inserter(all.abandoned));
    return {};
  };
  return callLeader(mdt, call, {.tooOld = "the MDS is too old to list lost changes"});
}

}  // namespace

CheckResult checkLosses(const Mount& mount, const ClusterSurvey& survey, bool showsPaths) {
  if (auto obstacle = whyNoAdminCheck(mount, survey); !obstacle.empty())
    return {{}, {{kLossesCheck, std::move(obstacle)}}};
  activity::View all;
  CheckResult result = askEachLeader(kLossesCheck, mount, survey, [&](const Mount& mdt) {
    const Failure error = askLosses(mdt, showsPaths, all);
    return error.code == EOPNOTSUPP ? Failure{} : error;
  });
  addLossFindings(std::move(all.losses), lostChangesFinding, result.findings);
  addLossFindings(std::move(all.abandoned), abandonedHoldsFinding, result.findings);
  return result;
}

}  // namespace trainfs::tfs
