// tfs profile: the I/O report of a command or of a job.
#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>
#include <random>
#include <thread>

#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/services/activity_client.h"
#include "tfs/access/sources.h"
#include "tfs/activity/activity_commands.h"
#include "tfs/activity/profile_report.h"
#include "tfs/activity/profiled_command.h"
#include "tfs/cli/command_line.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::tfs {
namespace {

using Clock = std::chrono::steady_clock;

constexpr uint64_t kProfileSecondsMax = 365 * 86400;
// A busy node or MDS delays reports, and nothing tells the profile that one is missing.
constexpr std::chrono::milliseconds kLastReportMargin{1400};
constexpr std::chrono::milliseconds kLastViewTimeout{20'000};
constexpr int kExitCannotRun = 126, kExitNotFound = 127;  // as in a shell

struct ProfileRequest {
  std::string job, output, html, place;
  std::vector<std::string> command;
  std::optional<uint64_t> durationSeconds;
  bool json = false;
};

volatile std::sig_atomic_t isInterrupted = 0;

double secondsBetween(Clock::time_point from, Clock::time_point to) {
  return std::chrono::duration<double>(to - from).count();
}

// It is opened before the command runs, and keeps its old contents until there is a report.
class ReportFile {
 public:
  int open(const std::string& path) {
    if (path.empty()) return 0;
    path_ = path;
    file_ = Descriptor(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0666));
    return file_ ? 0 : complain();
  }
  int write(const std::string& text) {
    if (!file_) return std::fputs(text.c_str(), stdout), 0;
    if (ftruncate(*file_, 0) != 0 && errno != EINVAL) return complain();
    for (size_t done = 0; done < text.size();) {
      const ssize_t written = TEMP_FAILURE_RETRY(::write(*file_, &text[done], text.size() - done));
      if (written < 0) return complain();
      done += written;
    }
    return 0;
  }

 private:
  int complain() const {
    const int error = errno;
    return failure(kProfile.name, "cannot write " + path_ + ": " + std::strerror(error), error);
  }

  std::string path_;
  Descriptor file_;
};

class Sampler {
 public:
  Sampler(const Mount& mount, activity::Query query) : mount_(mount), query_(std::move(query)) {}

  ActivityReply take() {
    auto reply = askActivity(mount_, query_);
    const auto now = Clock::now();
    if (!reply.error) {
      if (start_ == Clock::time_point()) start_ = due_ = now;
      recorder_.add(reply.view, secondsBetween(start_, now));
      interval_ = std::chrono::milliseconds(reply.view.intervalMilliseconds);
    }
    while (due_ <= now && start_ != Clock::time_point()) due_ += interval_;
    return reply;
  }
  Clock::time_point start() const { return start_; }
  Clock::time_point due() const { return due_; }
  Clock::duration interval() const { return interval_; }

  Profile result() const {
    Profile profile = recorder_.result();
    profile.fsname = mount_.fsname;
    fillMissingPaths(mount_, profile.files);
    for (auto& file : profile.files) file.path = displayPath(mount_, file);
    return profile;
  }

 private:
  const Mount& mount_;
  const activity::Query query_;
  ProfileRecorder recorder_;
  Clock::time_point start_, due_;
  Clock::duration interval_ = std::chrono::seconds(1);
};

constexpr uint32_t kProfileParts = activity::Query::kJobs | activity::Query::kJobFiles;

int profileCommand(const Mount& mount, const ProfileRequest& request, Profile& profile) {
  std::random_device random;
  const uint64_t number = (uint64_t{random()} << 32) | random() | 1;
  Sampler sampler(mount, {.parts = kProfileParts, .profile = number});
  if (const auto reply = sampler.take(); reply.error)
    return failure(kProfile.name, reply.error.message + "; the command was not started",
                   reply.error.code);
  ProfiledCommand command;
  if (const int error =
          command.start(request.command, number, request.json && request.output.empty()))
    return failure(kProfile.name, "cannot run " + request.command[0] + ": " + std::strerror(error),
                   error == ENOENT ? kExitNotFound : kExitCannotRun);
  std::optional<ProfiledCommand::Ended> ended;
  while (!(ended = command.waitUntil(sampler.due()))) sampler.take();
  // Every mount sends its last report within one interval.
  const auto settled = ended->at + sampler.interval() + kLastReportMargin;
  for (bool isDone = false; !isDone;) {
    std::this_thread::sleep_until(sampler.due());
    const auto askedAt = Clock::now();
    const auto reply = sampler.take();
    isDone = askedAt >= (!reply.error ? settled : settled + kLastViewTimeout);
    if (isDone && reply.error)
      warning(kProfile.name, reply.error.message + "; the end of the run is missing");
  }
  profile = sampler.result();
  profile.seconds = secondsBetween(sampler.start(), ended->at);
  while (profile.timeline.size() > 1 && profile.timeline.back().start > profile.seconds &&
         profile.timeline.back().blockedMicroseconds == 0)
    profile.timeline.pop_back();
  for (const auto& word : request.command)
    profile.title += (profile.title.empty() ? "" : " ") + shellWord(word);
  profile.exitStatus = ended->status;
  profile.systemCallReadBytes = ended->readBytes;
  return 0;
}

int profileJob(const Mount& mount, const ProfileRequest& request, Profile& profile) {
  Sampler sampler(mount, {.parts = kProfileParts, .job = request.job});
  const auto first = sampler.take();
  if (first.error) return reportError(kProfile, first.error);
  std::signal(SIGINT, [](int) { isInterrupted = 1; });
  const auto end = sampler.start() + std::chrono::seconds(request.durationSeconds.value_or(10));
  auto last = first.view;
  while (sampler.due() <= end && isInterrupted == 0) {
    showProgress(fmt::format("watching for {:.0f} s more; Ctrl-C ends it",
                             secondsBetween(Clock::now(), end)));
    std::this_thread::sleep_until(sampler.due());
    if (auto reply = sampler.take(); !reply.error) last = std::move(reply.view);
  }
  hideProgress();
  profile = sampler.result();
  if (profile.usage.isEmpty())
    return failure(
        kProfile.name,
        fmt::format("{} job '{}' has done I/O in the last 10 minutes; `tfs top` lists the jobs",
                    last.complete ? "no" : "for this user, no", request.job),
        ENOENT);
  // From its first report to its last, and the interval that the first one covers.
  uint64_t ageMs = 0, idleMs = UINT64_MAX;
  for (const auto& job : first.view.jobs) ageMs = std::max(ageMs, job.ageMilliseconds);
  ageMs += static_cast<uint64_t>(1000 * secondsBetween(sampler.start(), Clock::now()));
  for (const auto& job : last.jobs) idleMs = std::min(idleMs, job.idleMilliseconds);
  if (last.jobs.empty()) idleMs = 0;
  profile.seconds =
      static_cast<double>(ageMs - std::min(ageMs, idleMs) + last.intervalMilliseconds) / 1000;
  profile.title = "job " + request.job;
  return 0;
}

int reportProfile(const Mount& mount, const ProfileRequest& request) {
  ReportFile output, html;
  Profile profile;
  if (const int error = output.open(request.output)) return error;
  if (const int error = html.open(request.html)) return error;
  if (const int error =
          (request.job.empty() ? profileCommand : profileJob)(mount, request, profile))
    return error;
  int error =
      output.write(request.json ? jsonBlock(profileJson(profile)) + "\n" : profileText(profile));
  if (!request.html.empty()) error = std::max(error, html.write(profileHtml(profile)));
  return profile.exitStatus.value_or(0) != 0 ? *profile.exitStatus : error;
}

OptionTable profileOptions(ProfileRequest& request) {
  constexpr const char* kEmpty = "the value of an option is empty";
  const auto into = [](std::string& target) {
    return [&target](const char* value) { return (target = value).empty() ? kEmpty : ""; };
  };
  const auto takeDuration = [&request](const std::string& value) -> std::string {
    if (value.empty()) return kEmpty;
    auto& seconds = request.durationSeconds.emplace();
    if (parseDuration(value, seconds) && seconds <= kProfileSecondsMax) return {};
    return "invalid time '" + printable(value) + "' for --duration; examples: 0, 30, 10m";
  };
  return {{"job", 'j', into(request.job)},  {"duration", 'd', takeDuration},
          {"fs", 'f', into(request.place)}, {"output", 'o', into(request.output)},
          {"html", 0, into(request.html)},  {"json", 0, request.json}};
}

int runProfile(int argc, char** argv) {
  ProfileRequest request;
  auto [exitStatus, words] =
      readCommandLine(kProfile, argc, argv, profileOptions(request), OptionPlace::kBeforeWords);
  if (exitStatus) return *exitStatus;
  request.command = words;
  std::vector<std::string> places;
  if (!request.place.empty()) places = {request.place};
  const bool hasDashes = std::string_view(argv[argc - words.size() - 1]) == "--";
  if (!request.job.empty() && request.command.size() == 1 && places.empty() && !hasDashes)
    places = std::exchange(request.command, {});
  // Without the dashes, tfs would take an option --key of the command for its own.
  if (request.job.empty() == request.command.empty() || (request.job.empty() && !hasDashes))
    return usageError(kProfile.name, "give either --job ID, or -- and then a command");
  if (request.job.empty() && request.durationSeconds)
    return usageError(kProfile.name, "--duration is only for --job");
  if (request.job.size() > activity::kJobNameBytesMax)
    request.job.resize(activity::kJobNameBytesMax);
  if (const auto mounts = trainfsMounts(); places.empty() && mountOf(mounts, ".") != nullptr)
    places = {"."};
  return withOneSource(kProfile.name, places,
                       [&](const Mount& mount) { return reportProfile(mount, request); });
}

constexpr const char* kProfileHelp = R"(Usage: tfs profile [OPTION]... -- COMMAND [ARGUMENT]...
       tfs profile [OPTION]... --job ID [PATH|SOURCE]
Reports the I/O of a command or a job: throughput over time, request sizes, sequential and random
shares, cache hits, locality, write bursts, the slowest files, and the time spent blocked. It needs
no root. Hits in the kernel's page cache are not visible to it.

A COMMAND is counted with all processes that inherit its environment, also on other nodes, as
under srun. tfs exits with the command's status.

  -j, --job ID           a job that `tfs top` lists; the totals cover it from its start
  -d, --duration TIME    with --job, how long to watch it for the timeline (default: 10 s)
  -f, --fs PATH|SOURCE   the file system (default: that of the current directory, or the only one)
      --json             print JSON; without -o, the command's output goes to standard error
  -o, --output FILE      write the text or JSON to FILE
      --html FILE        also write a self-contained page with plots

Examples:
  tfs profile --html io.html -- python train.py
  tfs profile --job 48213 --duration 5m --json -o io.json
)";

}  // namespace

const Command kProfile = {"profile", "report the I/O of a command or a job", kProfileHelp,
                          runProfile};

}  // namespace trainfs::tfs
