// tfs quota: what users, groups and projects use, and how much they may.
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <ctime>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "admin/cluster/key_choice.h"
#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/services/quota_client.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/input_text.h"
#include "tfs/quota/quota_format.h"

namespace trainfs::tfs {
namespace {

struct QuotaRequest {
  std::optional<QuotaKind> kind;
  bool all = false, times = false;
  uint32_t first = 0, last = UINT32_MAX;  // of all
  bool human = false, numbers = false, quiet = false;
  bool json = false;
  bool verbose = false;  // ignored. The MDS keeps account: no target has figures of its own
};

std::string takeId(const std::string& text, uint32_t& id) {
  const auto parsed = parseDigits<uint32_t>(text);
  id = parsed.value_or(0);
  return parsed ? "" : "invalid id '" + text + "': expected a number";
}

OptionTable quotaOptions(QuotaRequest& request) {
  const auto selects = [&request](QuotaKind kind) {
    return [&request, kind](const char* /*value*/) {
      return std::exchange(request.kind, kind) ? "only one of -u, -g and -p may be given" : "";
    };
  };
  return {{"user", 'u', selects(QuotaKind::kUser), no_argument},
          {"group", 'g', selects(QuotaKind::kGroup), no_argument},
          {"projid", 'p', selects(QuotaKind::kProject), no_argument},
          {"start-qid", 's', [&](const char* id) { return takeId(id, request.first); }},
          {"end-qid", 'e', [&](const char* id) { return takeId(id, request.last); }},
          {"all", 'a', request.all},
          {"human-readable", 'h', request.human},
          {"num", 'n', request.numbers},
          {"quiet", 'q', request.quiet},
          {"times", 't', request.times},
          {"verbose", 'v', request.verbose},
          {"json", 0, request.json}};
}

std::string quotaRefusal(int code, const std::string& what) {
  if (code == EACCES)
    return "the key in use may not see " + what + "; give an admin key with --key FILE";
  return "only root may see " + what +
         "; other users can see their own user (-u NAME) and groups (-g NAME), and one project "
         "(-p NAME)";
}

class Report {
 public:
  Report(const QuotaRequest& request, std::vector<Mount> mounts)
      : request_(request), mounts_(std::move(mounts)) {}

  void showTimes(QuotaKind kind) {
    const auto read = [kind](const Mount& mount) { return readQuotaGraces(mount, kind); };
    ask(read, "the grace periods", [&](const Mount& mount, const QuotaAnswer& answer) {
      all_.push_back({{"mounted_on", mount.place()},
                      {"type", kindName(kind)},
                      {"block_grace_seconds", answer.graceBytesSeconds},
                      {"inode_grace_seconds", answer.graceInodesSeconds}});
      text_ += "Block grace time: " + formatDuration(answer.graceBytesSeconds) +
               "; Inode grace time: " + formatDuration(answer.graceInodesSeconds) + "\n";
    });
  }

  void showOne(QuotaOwner owner) {
    std::string name = ownerName(owner), rows;
    const auto read = [owner](const Mount& mount) {
      return readQuotas(mount, owner.kind, owner.id, owner.id);
    };
    const auto what = std::string("the quota of ") + kindName(owner.kind) + " " + name;
    ask(read, what, [&](const Mount& mount, const QuotaAnswer& answer) {
      Quota nothing{.id = owner.id};
      rows += row(mount, owner.kind, name, answer.quotas.empty() ? nothing : answer.quotas[0]);
    });
    addTable(quotaTitle(owner, name, table()), rows);
  }

  void showAll(QuotaKind kind) {
    std::string rows;
    const auto read = [&](const Mount& mount) {
      return readQuotas(mount, kind, request_.first, request_.last);
    };
    const auto what = std::string("the quotas of all ") + kindName(kind) + "s";
    ask(read, what, [&](const Mount& mount, const QuotaAnswer& answer) {
      for (const Quota& quota : answer.quotas) {
        auto name = request_.numbers ? std::to_string(quota.id) : ownerName({kind, quota.id});
        rows += row(mount, kind, name, quota);
      }
    });
    addTable(quotaTitle({kind, 0}, "", table()), rows);
  }

  int finish() {
    std::fputs(request_.json ? (jsonBlock(all_) + "\n").c_str() : text_.c_str(), stdout);
    return result_;
  }

 private:
  QuotaTable table() const { return {.human = request_.human, .owners = request_.all}; }

  std::string row(const Mount& mount, QuotaKind kind, const std::string& name, const Quota& quota) {
    if (request_.json) all_.push_back(quotaJson(mount.place(), kind, name, quota));
    return quotaRow(mount.place(), name, quota, std::time(nullptr), table());
  }

  void addTable(const std::string& title, const std::string& rows) {
    bool unanswered = rows.empty() && result_ != 0;
    if (!request_.quiet && !unanswered) text_ += title;
    text_ += rows;
  }

  // Each file system. One that did not answer is not asked again.
  void ask(const std::function<QuotaAnswer(const Mount&)>& read, const std::string& what,
           const std::function<void(const Mount&, const QuotaAnswer&)>& use) {
    std::vector<Mount> answering;
    for (const Mount& mount : mounts_) {
      auto answer = read(mount);
      const Failure& error = answer.error;
      if (!error) {
        use(mount, answer);
        answering.push_back(mount);
      } else if (error.reasons.empty()) {
        result_ = failure(kQuota.name, mount.place() + ": " + quotaRefusal(error.code, what), EPERM);
      } else {
        result_ = failure(kQuota.name, mount.place() + ": " + error.message, error.code);
      }
    }
    mounts_ = std::move(answering);
  }

  const QuotaRequest& request_;
  std::vector<Mount> mounts_;
  std::string text_;
  nlohmann::json all_ = nlohmann::json::array();
  int result_ = 0;
};

int showQuotas(const QuotaRequest& request, const std::vector<QuotaOwner>& owners,
               const std::vector<std::string>& paths) {
  std::vector<Mount> mounts;
  int result = forEachPlace(kQuota.name, paths, [&mounts](const Mount& mount) {
    mounts.push_back(mount);
    return 0;
  });
  if (mounts.empty()) return result;
  Report report(request, std::move(mounts));
  if (request.times)
    report.showTimes(*request.kind);
  else if (request.all)
    report.showAll(*request.kind);
  for (QuotaOwner owner : owners) report.showOne(owner);
  int unanswered = report.finish();
  return result != 0 ? result : unanswered;
}

int runQuota(int argc, char** argv) {
  QuotaRequest request;
  auto [exitStatus, words] = readCommandLine(kQuota, argc, argv, quotaOptions(request));
  if (exitStatus) return *exitStatus;
  if (request.all && request.times)
    return usageError(kQuota.name, "-a and -t are mutually exclusive");
  if (request.all || request.times) {
    if (!request.kind) return usageError(kQuota.name, "-a and -t require one of -u, -g and -p");
    return showQuotas(request, {}, words);
  }
  if (!request.kind)
    return showQuotas(request, {{QuotaKind::kUser, geteuid()}, {QuotaKind::kGroup, getegid()}},
                      words);
  std::string kind = kindName(*request.kind);
  if (words.empty()) return usageError(kQuota.name, "a " + kind + " name or ID must be specified");
  auto id = parseOwnerId(*request.kind, words[0]);
  if (!id) return usageError(kQuota.name, "unknown " + kind + " '" + words[0] + "'");
  words.erase(words.begin());
  return showQuotas(request, {{*request.kind, *id}}, words);
}

constexpr const char* kQuotaHelp =
    R"(Usage: tfs quota [-hq] [--json] [{-u | -g | -p} NAME] [PATH|SOURCE]...
       tfs quota -a {-u | -g | -p} [-hnq] [--json] [-s ID] [-e ID] [PATH|SOURCE]...
       tfs quota -t {-u | -g | -p} [--json] [PATH|SOURCE]...
Shows the usage and limits of a user, group or project on the file system that contains PATH
(default: all mounted trainfs file systems). Without -u, -g or -p, shows your own user and group.
NAME can be a numeric ID. Only root can see other users and their groups, or use -a.
With a SOURCE, HOST[,HOST...]:/FSNAME, no mount is needed.

  -u, --user             show the quota of user NAME
  -g, --group            show the quota of group NAME
  -p, --projid           show the quota of project NAME (see 'tfs project')
  -a, --all              show every ID that has usage or a limit
  -s, --start-qid ID     with -a, start at this ID
  -e, --end-qid ID       with -a, end at this ID
  -n, --num              with -a, print numeric IDs instead of names
  -t, --times            show the grace periods: how long a soft limit may be exceeded
  -h, --human-readable   print sizes in powers of 1024, such as 1.5G (default: KiB)
  -q, --quiet            omit the headings
      --json             print JSON, with sizes in bytes
  -v, --verbose          accepted for compatibility

bquota and iquota are the soft limits for space and inodes; blimit and ilimit are the hard limits.
0 means no limit. A * marks usage that exceeds a limit. bgrace and igrace show the remaining grace
time. After it expires, writes or creates fail until usage falls below the soft limit.

Examples:
  tfs quota -h /mnt/trainfs                  your usage and limits
  tfs quota -u bob /mnt/trainfs
  tfs quota -a -p -h /mnt/trainfs            all projects
  tfs quota -a -u --json /mnt/trainfs | jq -r '.[] | [.bytes.used, .name] | @tsv' | sort -rn | head
)";

}  // namespace

const Command kQuota = {"quota", "show quota usage and limits", kQuotaHelp, runQuota};

}  // namespace trainfs::tfs
