#include "backup_formats/status.h"

#include <algorithm>
#include <array>
#include <map>
#include <string_view>

namespace trainfs::backup {
namespace {

constexpr std::string_view kStatusPrefix = "backup.";
constexpr size_t kBackupNameBytesMax = 24;
constexpr size_t kStatusParametersMax = 384;
// The fields of kLevelBackups are counted apart. This is enough for the largest policy.
constexpr size_t kLaterStatusParametersMax = 480;
constexpr uint64_t kRetrySecondsMax = 600;
// A stored time that is further ahead comes from a wrong clock.
constexpr uint64_t kStatusAheadSecondsMax = 60;

struct StatusField {
  std::string_view name;
  uint64_t JobStatus::* value;
  bool isLater = false;  // it needs kLevelBackups
};
constexpr std::array<StatusField, 7> kStatusFields = {
    {{"good", &JobStatus::good},
     {"failed", &JobStatus::failed},
     {"overdue", &JobStatus::overdue},
     {"proved", &JobStatus::proved, true},
     {"proof-failed", &JobStatus::proofFailed, true},
     {"held", &JobStatus::held, true},
     {"foreign", &JobStatus::foreign, true}}};

// "backup.CLASS.DESTINATION.FIELD". Null if it has another form.
const StatusField* parseStatusName(const std::string& name, JobStatus& job) {
  const size_t first = name.find('.', kStatusPrefix.size());
  const size_t last = name.rfind('.');
  if (!isStatusParameter(name) || first == std::string::npos || last <= first) return nullptr;
  job.className = name.substr(kStatusPrefix.size(), first - kStatusPrefix.size());
  job.destination = name.substr(first + 1, last - first - 1);
  const auto* field = std::ranges::find(kStatusFields, name.substr(last + 1), &StatusField::name);
  const bool isValid = isValidName(job.className) && isValidName(job.destination);
  return isValid && field != kStatusFields.end() ? field : nullptr;
}

}  // namespace

bool isRunDue(const JobStatus& job, uint64_t everySeconds, uint64_t now) {
  if ((job.failed != 0 ? job.failed : job.good) > now + kStatusAheadSecondsMax) return true;
  if (job.failed != 0) return now >= job.failed + std::min(everySeconds, kRetrySecondsMax);
  return now >= job.good + everySeconds;
}

bool isDueAfterPartial(const JobStatus& job, uint64_t everySeconds, uint64_t now) {
  if (job.failed > now + kStatusAheadSecondsMax) return true;
  // The first attempt sets `overdue` two intervals ahead.
  const uint64_t firstDue = job.good != 0 ? job.good + everySeconds
                                          : job.overdue - std::min(job.overdue, 2 * everySeconds);
  const uint64_t failingSeconds = job.failed - std::min(job.failed, firstDue);
  return now >= job.failed + std::min(everySeconds, failingSeconds);
}

bool isValidName(const std::string& name) {
  constexpr std::string_view kAllowed =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";
  return !name.empty() && name.size() <= kBackupNameBytesMax && name[0] != '-' &&
         name.find_first_not_of(kAllowed) == std::string::npos;
}

bool isStatusParameter(const std::string& name) {
  return name.starts_with(kStatusPrefix);
}

bool needsLevelBackups(const std::string& name) {
  JobStatus job;
  const auto* field = parseStatusName(name, job);
  return field != nullptr && field->isLater;
}

std::string checkStatusParameter(const ClusterConfig& config, const std::string& name) {
  JobStatus job;
  if (parseStatusName(name, job) == nullptr) return "invalid name for the status of a backup";
  const bool isLater = needsLevelBackups(name);
  const auto others = std::ranges::count_if(config.parameters, [&](const Parameter& parameter) {
    return isStatusParameter(parameter.name) && parameter.name != name &&
           needsLevelBackups(parameter.name) == isLater;
  });
  const size_t limit = isLater ? kLaterStatusParametersMax : kStatusParametersMax;
  return std::cmp_less(others, limit) ? "" : "too many backups have a status";
}

std::vector<JobStatus> statusIn(const ClusterConfig& config) {
  std::map<std::pair<std::string, std::string>, JobStatus> jobs;
  for (const auto& parameter : config.parameters) {
    JobStatus job;
    if (const auto* field = parseStatusName(parameter.name, job))
      jobs.try_emplace({job.className, job.destination}, job).first->second.*field->value =
          parameter.value;
  }
  std::vector<JobStatus> all;
  for (auto& [name, job] : jobs) all.push_back(std::move(job));
  return all;
}

JobStatus statusOf(const std::vector<JobStatus>& jobs, const std::string& className,
                   const std::string& destination) {
  for (const auto& job : jobs)
    if (job.className == className && job.destination == destination) return job;
  return {className, destination};
}

std::vector<std::pair<std::string, std::optional<uint64_t>>> parametersOf(const JobStatus& status) {
  std::vector<std::pair<std::string, std::optional<uint64_t>>> parameters;
  const auto prefix =
      std::string(kStatusPrefix) + status.className + "." + status.destination + ".";
  for (const auto& field : kStatusFields) {
    const uint64_t value = status.*field.value;
    parameters.emplace_back(prefix + std::string(field.name),
                            value == 0 ? std::nullopt : std::optional(value));
  }
  return parameters;
}

}  // namespace trainfs::backup
