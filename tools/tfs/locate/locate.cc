// tfs locate: where files are, which nodes are near them, and which node should read which file.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <functional>
#include <optional>

#include "admin/output/plain_text.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/input_text.h"
#include "tfs/locate/input_files.h"
#include "tfs/locate/node_reports.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kShardsMax = 10'000'000;

struct LocateRequest {
  bool score = false, assign = false, json = false, verbose = false;
  char separator = '\n';
  size_t top = 0;  // 0: all
  std::vector<Host> hosts;
  std::vector<std::string> paths, lists;
};

void printLocated(const std::string& text) {
  hideProgress();
  std::fwrite(text.data(), 1, text.size(), stdout);
}

int readInputs(const LocateRequest& request, NodeSet& nodes,
               std::function<void(LocatedFile)> onFile) {
  InputFiles inputs([&](const ClusterStatus& status) { nodes.learn(status); }, std::move(onFile));
  for (const auto& path : request.paths) inputs.add(path);
  for (const auto& list : request.lists) inputs.addList(list, request.separator);
  return inputs.finish();
}

int listFiles(const LocateRequest& request) {
  NodeSet nodes({});
  bool isFirst = true;
  const int result = readInputs(request, nodes, [&](const LocatedFile& file) {
    printLocated(request.json ? (isFirst ? "[\n" : ",\n") + locatedJson(file) : locatedText(file));
    isFirst = false;
  });
  if (request.json) printLocated(isFirst ? "[]\n" : "\n]\n");
  return result;
}

// A job must not start with a part of its data, so a failure leaves standard output empty.
int checkInputs(int result, size_t files, const NodeSet& nodes) {
  if (result != 0) return result;
  if (files == 0) return failure(kLocateName, "the given paths contain no files", ENODATA);
  if (const auto unknown = nodes.unknownNodes(); !unknown.empty())
    warning(kLocateName,
            fmt::format("no data is near {}{}: no OST has that node name (see 'tfs osts -v'); to "
                        "give a rack, write RACK/{}",
                        unknown.front(),
                        unknown.size() > 1 ? fmt::format(" and {} more", unknown.size() - 1) : "",
                        unknown.front()));
  return 0;
}

int scoreNodes(const LocateRequest& request) {
  NodeSet nodes(request.hosts);
  Ranking ranking;
  size_t files = 0, released = 0;
  const int result = readInputs(request, nodes, [&](const LocatedFile& file) {
    ranking.add(nodes.sharesOf(file));
    ++files;
    if (!file.ranges.empty() && file.ranges[0].kind == LocatedRange::Kind::kReleased) ++released;
  });
  if (const int error = checkInputs(result, files, nodes)) return error;
  if (released != 0)
    warning(kLocateName,
            fmt::format("released files are on no node: {}; see 'tfs bucket load'", released));
  NodeReports reports = ranking.reports(nodes);
  if (request.hosts.empty() && request.top == 0)
    std::erase_if(reports, [](const NodeReport& report) { return report.score() == 0; });
  if (reports.empty())
    return failure(kLocateName, "no active OST stores data of these files", ENODATA);
  if (request.top > reports.size())
    warning(kLocateName,
            fmt::format("--top is {}, but there are only {} nodes", request.top, reports.size()));
  else if (request.top != 0)
    reports.resize(request.top);
  printLocated(request.json      ? rankingJson(reports)
               : request.verbose ? rankingTable(reports)
                                 : printable(nodelistOf(reports)) + "\n");
  return 0;
}

int assignFiles(const LocateRequest& request) {
  NodeSet nodes(request.hosts);
  std::vector<NamedShard> shards;
  const bool printsLines = !request.json && !request.verbose && request.separator == '\n';
  int refusal = 0;
  const int result = readInputs(request, nodes, [&](LocatedFile file) {
    if (refusal == 0 && shards.size() == kShardsMax)
      refusal = failure(
          kLocateName,
          fmt::format("--assign takes at most {} files; assign them in parts", kShardsMax), E2BIG);
    if (refusal == 0 && printsLines && file.path.find('\n') != std::string::npos)
      refusal = failure(kLocateName,
                        file.path + ": the path has a line break; use --null or --json", EINVAL);
    if (refusal != 0) return;
    Shard shard = nodes.sharesOf(file);
    shard.keepLargestShares(std::hash<std::string>{}(file.path));
    shards.push_back({std::move(file.path), std::move(shard)});
  });
  if (const int error = checkInputs(result != 0 ? result : refusal, shards.size(), nodes))
    return error;
  if (shards.size() < request.hosts.size())
    warning(kLocateName, fmt::format("{} of the {} nodes get no file",
                                     request.hosts.size() - shards.size(), request.hosts.size()));
  const NodeReports reports = assignmentReports(std::move(shards), nodes);
  if (request.json || request.verbose) {
    printLocated(request.json ? assignmentJson(reports) : assignmentTable(reports));
    return 0;
  }
  for (const auto& report : reports) {
    std::string lines;
    for (const auto& path : report.paths)
      lines += fmt::format("{}\t{}{}", report.host.name, listedName(path), request.separator);
    printLocated(lines);
  }
  return 0;
}

// The next three return what is wrong, or an empty string.
std::string takeHosts(const char* option, const std::string& text, LocateRequest& request) {
  if (!request.hosts.empty()) return "give one list of nodes, with either --assign or --nodes";
  auto list = readHostlist(text);
  request.hosts = std::move(list.hosts);
  return list.error.empty() ? "" : fmt::format("{}: {}", option, list.error);
}

std::string takeTop(const std::string& text, LocateRequest& request) {
  request.top = parseDigits<size_t>(text).value_or(0);
  if (request.top > 0) return "";
  return fmt::format("--top takes a number of nodes from 1 on, not '{}'", printable(text));
}

std::string checkLocateRequest(const LocateRequest& request) {
  if (request.score && request.assign) return "--score and --assign exclude each other";
  if (!request.score && !request.assign && !request.hosts.empty()) return "--nodes needs --score";
  if (!request.score && request.top != 0) return "--top needs --score";
  if (request.paths.empty() && request.lists.empty()) return "give a PATH or --files-from";
  return "";
}

int runLocate(int argc, char** argv) {
  LocateRequest request;
  const auto takeAssign = [&](const char* nodes) {
    request.assign = true;
    return takeHosts("--assign", nodes, request);
  };
  const OptionTable table = {
      {"score", 's', request.score},
      {"nodes", 'w', [&](const char* nodes) { return takeHosts("--nodes", nodes, request); }},
      {"top", 'n', [&](const char* count) { return takeTop(count, request); }},
      {"assign", 'a', takeAssign},
      {"files-from", 'T', request.lists},
      {"null", '0', [&] { request.separator = '\0'; }},
      {"verbose", 'v', request.verbose},
      {"json", 0, request.json}};
  auto [exitStatus, paths] = readCommandLine(kLocate, argc, argv, table);
  if (exitStatus) return *exitStatus;
  request.paths = std::move(paths);
  if (const auto wrong = checkLocateRequest(request); !wrong.empty())
    return usageError(kLocateName, wrong);
  if (request.score) return scoreNodes(request);
  return request.assign ? assignFiles(request) : listFiles(request);
}

constexpr const char* kLocateHelp =
    R"help(Usage: tfs locate [OPTION]... PATH...
       tfs locate --score [--nodes NODES] [--top N] [OPTION]... PATH...
       tfs locate --assign NODES [OPTION]... PATH...
Shows the nodes and racks that store each byte range of files, or of all files below directories.
Only copies that can be read now count.

  -s, --score            rank nodes, and print a list for sbatch --nodelist, the best node first;
                         a local byte counts 1, and a byte in the same rack 0.5
  -w, --nodes NODES      rank these nodes (default: the nodes with an OST)
  -n, --top N            print only the best N nodes
  -a, --assign NODES     give each node the same number of files, with the most local bytes;
                         prints one line for each file: the node, a tab and the path
  -T, --files-from FILE  read paths from FILE, one on each line; - is standard input
  -0, --null             paths in FILE, and the lines of --assign, end with NUL
  -v, --verbose          with --score or --assign, print a table of the bytes of each node instead
      --json             print JSON

NODES is a Slurm hostlist such as gpu[01-06],gpu09, or @FILE. For nodes without an OST, give the
rack as in rack1/gpu[01-06].

Examples:
  tfs locate /mnt/trainfs/c4/shard-0000.tar
  sbatch --nodelist="$(tfs locate --score --top 8 /mnt/trainfs/c4)" train.sh
  tfs locate --assign "$SLURM_JOB_NODELIST" /mnt/trainfs/c4 >shards.tsv
)help";

}  // namespace

const Command kLocate = {kLocateName, "show which nodes store files, and place jobs near them",
                         kLocateHelp, runLocate};

}  // namespace trainfs::tfs
