// tfs top: throughput, operations and latency by job, user, client, OST or file.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <thread>

#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/reports/top_rows.h"
#include "admin/services/activity_client.h"
#include "tfs/access/sources.h"
#include "tfs/activity/activity_commands.h"
#include "tfs/activity/top_screen.h"
#include "tfs/cli/command_line.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

using Clock = std::chrono::steady_clock;

constexpr uint64_t kIntervalSecondsMax = 300;  // well below the lifetime of an idle job

struct TopRequest {
  TopBy by = TopBy::kJob;
  TopSort sort = TopSort::kWait;
  uint64_t intervalSeconds = 2;
  uint64_t count = 0, limit = 0;  // 0: no end, no limit
  bool json = false;
};

// It also takes the plural.
template <typename Choice, size_t kCount>
std::string choose(const char* option, const std::string& text,
                   const std::array<const char*, kCount>& names, Choice& choice) {
  const auto found = std::ranges::find_if(names, [word = lowerCase(text)](const std::string& name) {
    return word == name || word == name + "s";
  });
  if (found == names.end())
    return fmt::format("invalid value '{}' for {}; expected one of: {}", printable(text), option,
                       fmt::join(names, ", "));
  choice = static_cast<Choice>(found - names.begin());
  return {};
}

OptionTable topOptions(TopRequest& request) {
  const auto takeInterval = [&request](const std::string& value) -> std::string {
    auto& seconds = request.intervalSeconds;
    if (parseDuration(value, seconds) && seconds <= kIntervalSecondsMax) return {};
    return "invalid interval '" + printable(value) + "'; expected 0 to 300 whole seconds";
  };
  const auto into = [](uint64_t& number) {
    return [&number](const std::string& value) {
      number = parseUnsigned(value).value_or(0);
      return number != 0 ? "" : "invalid number '" + printable(value) + "'; expected 1 or more";
    };
  };
  return {{"by", 'b', [&](const char* by) { return choose("--by", by, kTopByNames, request.by); }},
          {"sort", 's',
           [&](const char* by) { return choose("--sort", by, kTopSortNames, request.sort); }},
          {"interval", 'i', takeInterval},
          {"count", 'n', into(request.count)},
          {"once", '1', [&] { request.count = 1; }},
          {"limit", 'l', into(request.limit)},
          {"json", 0, request.json}};
}

// Takes a view at the end of each interval.
class Watch {
 public:
  Watch(const Mount& mount, TopRequest request) : request(request), mount_(mount) {}

  // Drops the earlier views.
  ActivityReply start() {
    auto reply = ask();
    before_ = now_ = reply.view;
    due_ = Clock::now();
    hasView_ = !reply.error;
    advance();
    return reply;
  }
  ActivityReply next() {
    if (!hasView_) return start();
    auto reply = ask();
    if (!reply.error) before_ = std::exchange(now_, reply.view);
    advance();
    return reply;
  }
  Clock::time_point due() const { return due_; }
  TopTable table() const {
    auto table = makeTopTable(mount_, request.by, request.sort, before_, now_);
    if (request.limit != 0 && table.rows.size() > request.limit) table.rows.resize(request.limit);
    return table;
  }

  TopRequest request;

 private:
  ActivityReply ask() const {
    auto reply = askActivity(mount_, topQuery(request.by));
    if (!reply.error && !reply.view.complete && request.by > TopBy::kUser)
      return {{EPERM,
               "only root or an admin key may see clients, OSTs and files; --by job shows "
               "your own jobs, and `tfs profile` their files"}};
    fillMissingPaths(mount_, reply.view.files);
    return reply;
  }
  void advance() {
    now_.intervalMilliseconds = std::max(now_.intervalMilliseconds, 1000U);
    const auto step = wholeIntervals(std::chrono::seconds(request.intervalSeconds), now_);
    due_ += step;
    if (due_ < Clock::now()) due_ = Clock::now() + step;
  }

  const Mount& mount_;
  activity::View before_, now_;
  bool hasView_ = false;
  Clock::time_point due_;
};

// A failover does not end a run that has no count.
int printTables(const Mount& mount, Watch& watch) {
  const TopRequest& request = watch.request;
  for (uint64_t shown = 0; request.count == 0 || shown < request.count;) {
    if (request.intervalSeconds != 0) {
      std::this_thread::sleep_until(watch.due());
      if (const auto reply = watch.next(); reply.error) {
        reportError(kTop, reply.error);
        if (request.count != 0) return reply.error.code;
        continue;
      }
    }
    if (request.json) {
      printJsonLine(topJson(mount, watch.table()));
    } else {
      if (shown != 0) std::puts("");
      for (const auto& line : topLines(mount, watch.table())) std::puts(line.c_str());
    }
    if (std::fflush(stdout) != 0) return EIO;
    ++shown;
  }
  return 0;
}

int showLive(const Mount& mount, Watch& watch) {
  const TopScreen screen;
  TopRequest& request = watch.request;
  for (std::string trouble;;) {
    const auto sort = static_cast<size_t>(request.sort);
    TopScreen::draw(
        trouble.empty() ? topLines(mount, watch.table()) : std::vector{printable(trouble)},
        fmt::format(" j job  u user  c client  o OST  f file  s sort ({})  q quit ",
                    kTopSortNames.at(sort)));
    const int key = TopScreen::waitForKey(watch.due());
    if (key == 'q') return 0;
    if (key == TopScreen::kTimeout) trouble = watch.next().error.message;
    if (key == 's') request.sort = static_cast<TopSort>((sort + 1) % kTopSortNames.size());
    const auto* view = std::ranges::find(kTopByNames, key, [](const char* name) { return *name; });
    if (view == kTopByNames.end()) continue;
    request.by = static_cast<TopBy>(view - kTopByNames.begin());
    trouble = watch.start().error.message;
  }
}

int runTop(int argc, char** argv) {
  TopRequest request;
  auto [exitStatus, words] = readCommandLine(kTop, argc, argv, topOptions(request));
  if (exitStatus) return *exitStatus;
  if (request.intervalSeconds == 0 && request.count != 1)
    return usageError(kTop.name, "--interval 0 shows only totals, and needs --once");
  return withOneSource(kTop.name, words, [&](const Mount& mount) {
    Watch watch(mount, request);
    if (const auto reply = watch.start(); reply.error) return reportError(kTop, reply.error);
    const bool isLive = !request.json && request.count == 0 && TopScreen::isAvailable();
    return isLive ? showLive(mount, watch) : printTables(mount, watch);
  });
}

constexpr const char* kTopHelp = R"(Usage: tfs top [OPTION]... [PATH|SOURCE]
Shows throughput, operations and latency of the whole file system, live. Root and admin keys see
everything; other users see their own jobs. Hits in the kernel's page cache are not counted.

A process belongs to the job in SLURM_JOB_ID, to its pod, or to the job in a variable that the
mount option job_var names. Otherwise its job is PROGRAM.UID.

  -b, --by VIEW          job (default), user, client, ost or file
  -s, --sort COLUMN      wait (default), bytes, ops, latency or total
  -i, --interval SECONDS time between updates (default: 2); 0 with --once prints only totals
  -1, --once             print one table after one interval
  -n, --count N          print N tables
  -l, --limit N          show at most N rows
      --json             print one JSON object per line

WAIT is the average number of threads that wait for the file system. LIMITED is the part of the
latency that `tfs qos` has added. Keys: j, u, c, o and f choose the view, s the order, q quits.

Examples:
  tfs top
  tfs top --by ost --sort latency mds1:/trainfs
  tfs top --once --json | jq '.rows[] | {name, read_bytes_per_second}'
)";

}  // namespace

const Command kTop = {"top", "show I/O by job, user, client, OST or file, live", kTopHelp, runTop};

}  // namespace trainfs::tfs
