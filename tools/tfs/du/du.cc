// tfs du: the space and the files below directories.
#include <spdlog/fmt/fmt.h>

#include <cmath>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "admin/cluster/mounts.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/cli/command_line.h"
#include "tfs/du/parity_usage.h"
#include "tfs/du/tree_usage.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

struct DuRequest {
  std::optional<uint64_t> depthMax;
  uint64_t unitBytes = kKiB;  // 0: as -h chooses
  bool summarizes = false, listsFiles = false, isApparent = false, countsInodes = false;
  bool addsTotal = false, walks = false, json = false, showsParity = false;
};

// As du(1) prints it: rounded up, with one decimal below 10.
std::string humanDuAmount(uint64_t amount) {
  if (amount < kKiB) return std::to_string(amount);
  long double scaled = static_cast<long double>(amount) / kKiB;
  const char* prefix = "KMGTPE";
  for (; std::ceil(scaled) >= kKiB; ++prefix) scaled /= kKiB;
  const auto tenths = static_cast<uint64_t>(std::ceil(scaled * 10));
  if (tenths < 100) return fmt::format("{}.{}{}", tenths / 10, tenths % 10, *prefix);
  return fmt::format("{}{}", static_cast<uint64_t>(std::ceil(scaled)), *prefix);
}

std::string duAmount(const DirectoryTotals& totals, const DuRequest& request) {
  const uint64_t bytes = request.isApparent ? totals.apparentBytes : totals.allocatedBytes;
  const uint64_t amount = request.countsInodes ? totals.files + totals.directories : bytes;
  if (request.unitBytes == 0) return humanDuAmount(amount);
  const uint64_t unit = request.countsInodes ? 1 : request.unitBytes;
  return std::to_string((amount / unit) + (amount % unit != 0 ? 1 : 0));
}

// The JSON is an array with one element on each line, so that a long list needs no memory.
class DuPrinter {
 public:
  explicit DuPrinter(const DuRequest& request) : request_(request) {}

  // An empty path stands for the grand total.
  void print(const std::string& path, const MeasuredUsage& usage) {
    const auto& totals = usage.totals;
    if (!request_.json) {
      std::printf("%s\t%s\n", duAmount(totals, request_).c_str(),
                  path.empty() ? "total" : listedName(path).c_str());
      return;
    }
    const nlohmann::json entry = {{"path", textOrNull(path)},
                                  {"files", totals.files},
                                  {"directories", totals.directories},
                                  {"apparent_bytes", totals.apparentBytes},
                                  {"allocated_bytes", totals.allocatedBytes},
                                  {"further_names", totals.furtherNames},
                                  {"source", usage.isFromTotals ? "totals" : "walk"},
                                  {"settled", usage.isSettled()}};
    std::printf("%s\n%s", isFirst_ ? "[" : ",", jsonLine(entry).c_str());
    isFirst_ = false;
  }
  void finish() const {
    if (request_.json) std::puts(isFirst_ ? "[]" : "\n]");
  }

 private:
  const DuRequest& request_;
  bool isFirst_ = true;
};

OptionTable duOptions(DuRequest& request) {
  const auto takeDepth = [&request](const char* value) -> std::string {
    request.depthMax = parseUnsigned(value);
    return request.depthMax ? "" : "the depth '" + printable(value) + "' is not a number";
  };
  const auto unit = [&request](uint64_t bytes) -> std::function<void()> {
    return [&request, bytes] { request.unitBytes = bytes; };
  };
  const std::function<void()> inBytes = [&request] {
    request.unitBytes = 1;
    request.isApparent = true;
  };
  return {{"summarize", 's', request.summarizes},
          {"max-depth", 'd', CommandOption::Take(takeDepth)},
          {"all", 'a', request.listsFiles},
          {"total", 'c', request.addsTotal},
          {"human-readable", 'h', unit(0)},
          {"", 'k', unit(kKiB)},
          {"", 'm', unit(kMiB)},
          {"bytes", 'b', inBytes},
          {"apparent-size", 0, request.isApparent},
          {"inodes", 0, request.countsInodes},
          {"one-file-system", 'x', std::function<void()>([] {})},
          {"walk", 0, request.walks},
          {"parity", 0, request.showsParity},
          {"json", 0, request.json}};
}

// The JSON has these facts in its fields.
void warnOfDuDifferences(const std::string& path, const MeasuredUsage& usage) {
  if (usage.isComplete && !usage.isSettled())
    warning(kDu.name,
            "the totals of '" + printable(path) +
                "' may lack recent changes: the tree is being written, or an MDT is down");
  if (usage.totals.furtherNames != 0)
    warning(kDu.name, fmt::format("hard links that add nothing to '{}': {}. A file counts only at "
                                  "its first name; if that is outside the tree, 'du -s' shows more",
                                  printable(path), usage.totals.furtherNames));
}

int printDiskUsage(const std::vector<std::string>& paths, const DuRequest& request) {
  const TreeUsage::Options options{
      .depthMax = request.depthMax.value_or(request.listsFiles ? UINT64_MAX : 0),
      .listsFiles = request.listsFiles,
      .usesTotals = !request.walks};
  const auto mounts = trainfsMounts();
  Failures failures(kDu.name);
  DuPrinter printer(request);
  const auto list = [&](const std::string& path, const MeasuredUsage& usage) {
    printer.print(path, usage);
  };
  MeasuredUsage total{.isFromTotals = true};
  for (const auto& path : paths) {
    struct stat status{};
    if (lstat(path.c_str(), &status) != 0) {
      failures.add(path, errno);
    } else if (mountOf(mounts, path) == nullptr) {
      failures.note(notOnTrainfs(kDu.name, path));
    } else {
      const auto usage = TreeUsage(options, failures, list).measure(path, status);
      total.add(usage);
      total.isFromTotals = total.isFromTotals && usage.isFromTotals;
      if (!request.json) warnOfDuDifferences(path, usage);
    }
  }
  total.isComplete = failures.count() == 0;
  if (request.addsTotal) printer.print("", total);
  printer.finish();
  return failures.firstError();
}

int runDu(int argc, char** argv) {
  DuRequest request;
  auto [exitStatus, paths] = readCommandLine(kDu, argc, argv, duOptions(request));
  if (exitStatus) return *exitStatus;
  if (request.summarizes && (request.listsFiles || request.depthMax.value_or(0) != 0))
    return usageError(kDu.name, "-s cannot be combined with -a or -d");
  if (paths.empty()) paths.emplace_back(".");
  if (request.showsParity &&
      (request.listsFiles || request.depthMax.value_or(0) != 0 || request.countsInodes))
    return usageError(kDu.name, "--parity cannot be combined with -a, -d or --inodes");
  if (request.showsParity) return printParityUsage(paths, request.addsTotal, request.json);
  return printDiskUsage(paths, request);
}

constexpr const char* kDuHelp = R"(Usage: tfs du [OPTION]... [PATH]...
Shows the space that each PATH uses, in KiB. The owner of a directory and root get the answer at
once from its totals. For other users, and below feature level 12, it walks the tree.
A file with hard links counts only at its first name, even if that is outside PATH.

  -s, --summarize         show only each PATH (the default)
  -d, --max-depth N       also show the directories down to N levels below it
  -a, --all               also show files; without -d, at every level
  -c, --total             add a grand total
  -h, --human-readable    show sizes like 1.5M and 23G
  -k                      show sizes in KiB (the default)
  -m                      show sizes in MiB
  -b, --bytes             show apparent sizes in bytes
  --apparent-size         show the sizes of the files, not the allocated space
  --inodes                show the number of files and directories
  -x, --one-file-system   skip other file systems (always on)
  --walk                  walk the tree even if it has totals
  --parity                walk the tree, and show what erasure coding has saved and could save
  --json                  print all counts as JSON, and whether they are settled

Examples:
  tfs du -h /mnt/trainfs/datasets
  tfs du -h -d 1 /mnt/trainfs/home
)";

}  // namespace

const Command kDu = {"du", "show the space that a tree uses, without a walk", kDuHelp, runDu};

}  // namespace trainfs::tfs
