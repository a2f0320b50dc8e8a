// The operations that describe files and directories.
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <map>
#include <nlohmann/json.hpp>

#include "gateway/hdfs_checksum.h"
#include "gateway/operations.h"

namespace trainfs::gateway {
namespace {

using nlohmann::json;

// A listing is sorted in runs of this many entries.
constexpr size_t kSortedEntriesMax = 65536;
constexpr size_t kChunkBytes = 64 << 10;

int64_t epochMilliseconds(trainfs_time time) {
  constexpr int64_t kSecondsMax = (INT64_MAX / 1000) - 1;
  return (std::clamp(time.seconds, -kSecondsMax, kSecondsMax) * 1000) +
         (time.nanoseconds / 1'000'000);
}

uint32_t replicationOf(const FileStatus& status) {
  return S_ISREG(status.mode) ? std::max(status.copies, 1U) : 0;
}

json statusJson(const FileStatus& status, const std::string& name, IdNames& names) {
  const bool isFile = S_ISREG(status.mode);
  const char* type = S_ISLNK(status.mode) ? "SYMLINK" : "FILE";
  return {{"accessTime", epochMilliseconds(status.atime)},
          {"blockSize", isFile ? kReportedBlockBytes : 0},
          {"fileId", status.inode},
          {"group", names.group(status.gid)},
          {"length", isFile ? status.size : 0},
          {"modificationTime", epochMilliseconds(status.mtime)},
          {"owner", names.user(status.uid)},
          {"pathSuffix", name},
          {"permission", fmt::format("{:o}", status.mode & 01777)},
          {"replication", replicationOf(status)},
          {"type", S_ISDIR(status.mode) ? "DIRECTORY" : type}};
}

// Makes the text of a listing while the directory is read.
class ListingSource {
 public:
  // Of a directory, it has only the names that sort after `after`.
  ListingSource(const Context& context, std::string after)
      : context_(context), after_(std::move(after)) {
    const std::string& path = context.request.path();
    if (const FileStatus status = context.volume.stat(path); S_ISDIR(status.mode)) {
      directory_.emplace(context.volume, path, TRAINFS_WITH_STAT);
    } else {
      entries_.emplace("", status);
    }
  }

  // Appends the next entry. False at the end.
  bool appendNext(std::string& text) {
    if (entries_.empty()) readRun();
    if (entries_.empty()) return false;
    const auto entry = entries_.extract(entries_.begin());
    text += std::exchange(separator_, ",") + jsonText(describe(entry.key(), entry.mapped()));
    return true;
  }

 private:
  void readRun() {
    while (directory_ && entries_.size() < kSortedEntriesMax) {
      const trainfs_dirent* entry = directory_->next();
      if (entry == nullptr) return;
      if (entry->name > after_) entries_.emplace(entry->name, entry->stat);
    }
  }

  // Few clients know symbolic links, so a link appears as its target if it has one.
  json describe(const std::string& name, const FileStatus& status) {
    if (!S_ISLNK(status.mode)) return statusJson(status, name, names_);
    const std::string path = childOf(context_.request.path(), name);
    trainfs_volume* volume = context_.volume.get();
    if (FileStatus target{}; trainfs_stat(volume, nullptr, path.c_str(), 0, &target) == 0)
      return statusJson(target, name, names_);
    std::string text(4096, '\0');
    text.resize(std::max(trainfs_readlink(volume, path.c_str(), text.data(), text.size()), 0));
    json result = statusJson(status, name, names_);
    result["symlink"] = text;
    return result;
  }

  const Context context_;
  const std::string after_;
  std::optional<DirectoryReader> directory_;
  IdNames names_;
  std::map<std::string, FileStatus> entries_;
  const char* separator_ = "";
};

// Responds with `opening`, all that `appendNext` adds until it returns false, and `closing`.
void streamArray(const Context& context, std::string opening,
                 std::function<bool(std::string&)> appendNext, std::string closing) {
  context.http.streamJson([opening = std::move(opening), appendNext = std::move(appendNext),
                           closing = std::move(closing), text = std::string(),
                           hasMore = true]() mutable {
    text = std::exchange(opening, {});
    while (hasMore && text.size() < kChunkBytes) hasMore = appendNext(text);
    if (!hasMore) text += std::exchange(closing, {});
    return std::string_view(text);
  });
}

// `opening` and `closing` are the JSON around the object with the entries.
void streamListing(const Context& context, const std::string& after, const std::string& opening,
                   const std::string& closing) {
  const auto listing = std::make_shared<ListingSource>(context, after);
  streamArray(
      context, opening + R"({"FileStatuses":{"FileStatus":[)",
      [listing](std::string& text) { return listing->appendNext(text); }, "]}}" + closing);
}

struct Summary {
  uint64_t directories = 0, files = 0, lengthBytes = 0, consumedBytes = 0;
};

void summarize(const UserVolume& volume, const std::string& path, const FileStatus& status,
               Summary& summary) {
  ++(S_ISDIR(status.mode) ? summary.directories : summary.files);
  if (S_ISREG(status.mode)) summary.lengthBytes += status.size;
  summary.consumedBytes += status.size * replicationOf(status);
  if (!S_ISDIR(status.mode)) return;
  volume.forEachEntry(path, TRAINFS_WITH_STAT, [&](const trainfs_dirent& entry) {
    summarize(volume, childOf(path, entry.name), entry.stat, summary);
  });
}

// A walk counts every name of a file, and the totals only one, so hard links need the walk.
Summary summaryOf(const UserVolume& volume, const std::string& path) {
  const FileStatus status = volume.stat(path);
  trainfs_totals totals{};
  if (S_ISDIR(status.mode) && trainfs_get_totals(volume.get(), path.c_str(), &totals) == 0 &&
      totals.settled != 0 && totals.further_names == 0)
    return {totals.directories, totals.files, totals.regular_bytes, totals.replicated_bytes};
  Summary summary;
  summarize(volume, path, status, summary);
  return summary;
}

struct ReportedBlock {
  uint64_t begin = 0, end = 0;
  struct Node {
    std::string name, rackPath;
  };
  std::vector<Node> nodes;
};

// The nodes that have the most bytes of a block, as many as one stripe has copies.
ReportedBlock locateBlock(const Context& context, uint64_t begin, uint64_t end) {
  const std::string& path = context.request.path();
  std::map<std::pair<std::string, std::string>, uint64_t> bytesByNode;
  std::vector<trainfs_block> stripes(32);
  size_t copies = 0;
  for (uint64_t at = begin; at < end;) {
    const int64_t count = context.volume.check(
        trainfs_locate(context.volume.get(), path.c_str(), at, stripes.data(), stripes.size()),
        path);
    if (count == 0) break;
    for (int64_t i = 0; i < count && at < end; at += stripes[i++].length) {
      copies = std::max<size_t>(copies, stripes[i].copy_count);
      for (const trainfs_copy& copy : std::span(stripes[i].copies, stripes[i].copy_count))
        bytesByNode[{copy.node, copy.rack}] += std::min(stripes[i].length, end - at);
    }
  }
  std::vector<std::pair<std::pair<std::string, std::string>, uint64_t>> best(bytesByNode.begin(),
                                                                             bytesByNode.end());
  std::ranges::sort(best, [](const auto& one, const auto& other) {
    return std::tie(other.second, one.first) < std::tie(one.second, other.first);
  });
  best.resize(std::min(best.size(), copies));
  ReportedBlock block{begin, end};
  for (const auto& [place, bytes] : best) {
    const auto& [node, rack] = place;
    block.nodes.push_back({node, "/" + (rack.empty() ? "default-rack" : rack)});
  }
  return block;
}

json blockLocationJson(const FileStatus&, const ReportedBlock& block) {
  json hosts = json::array(), topology = json::array(), types = json::array();
  for (const auto& node : block.nodes) {
    hosts.push_back(node.name);
    topology.push_back(node.rackPath + "/" + node.name);
    types.push_back("DISK");
  }
  return {{"cachedHosts", json::array()},
          {"corrupt", false},
          {"hosts", hosts},
          {"length", block.end - block.begin},
          {"names", hosts},
          {"offset", block.begin},
          {"storageTypes", types},
          {"topologyPaths", topology}};
}

// Clients require the ports and the IDs of HDFS, but use only the names of the nodes.
json locatedBlockJson(const FileStatus& status, const ReportedBlock& block) {
  json locations = json::array(), types = json::array();
  for (const auto& node : block.nodes) {
    locations.push_back({{"hostName", node.name},
                         {"infoPort", 0},
                         {"ipAddr", node.name},
                         {"ipcPort", 0},
                         {"networkLocation", node.rackPath},
                         {"storageID", node.name},
                         {"xferPort", 0}});
    types.push_back("DISK");
  }
  const json identity = {{"blockId", block.begin / kReportedBlockBytes},
                         {"blockPoolId", std::to_string(status.inode)},
                         {"generationStamp", 0},
                         {"numBytes", block.end - block.begin}};
  return {{"block", identity},      {"cachedLocations", json::array()}, {"isCorrupt", false},
          {"locations", locations}, {"startOffset", block.begin},       {"storageTypes", types}};
}

// Sends the blocks in the requested range as an array in two objects, which `opening` begins.
void sendBlocks(const Context& context, const FileStatus& status, const std::string& opening,
                json (*describe)(const FileStatus&, const ReportedBlock&)) {
  const std::string& path = context.request.path();
  const uint64_t offset = context.request.number("offset", 0).value_or(0);
  const uint64_t length = context.request.number("length", 0).value_or(INT64_MAX);
  if (!S_ISREG(status.mode)) context.volume.check(-EISDIR, path);
  context.volume.check(trainfs_access(context.volume.get(), path.c_str(), R_OK), path);
  const uint64_t end = std::min(offset + length, status.size);
  const auto appendNext = [=, at = offset - (offset % kReportedBlockBytes),
                           separator = ""](std::string& text) mutable {
    if (offset >= end || at >= end) return false;
    const auto block = locateBlock(context, at, std::min(at + kReportedBlockBytes, status.size));
    text += std::exchange(separator, ",") + jsonText(describe(status, block));
    at += kReportedBlockBytes;
    return true;
  };
  streamArray(context, opening + "[", appendNext, "]}}");
}

std::string homeDirectory(const Context& context) {
  return "/user/" + context.volume.account().name;
}

}  // namespace

void getFileStatus(const Context& context) {
  IdNames names;
  const FileStatus status = context.volume.stat(context.request.path());
  context.http.respondJson({{"FileStatus", statusJson(status, "", names)}});
}

void listStatus(const Context& context) {
  streamListing(context, "", "", "");
}

// One batch has all entries. Directories are in hash order, so each further batch would have to
// read the whole directory again.
void listStatusBatch(const Context& context) {
  streamListing(context, context.request.text("startafter").value_or(""),
                R"({"DirectoryListing":{"partialListing":)", R"(,"remainingEntries":0}})");
}

void getQuotaUsage(const Context& context) {
  const Summary summary = summaryOf(context.volume, context.request.path());
  const json fields = {{"fileAndDirectoryCount", summary.directories + summary.files},
                       {"quota", -1},
                       {"spaceConsumed", summary.consumedBytes},
                       {"spaceQuota", -1}};
  context.http.respondJson({{"QuotaUsage", fields}});
}

void getContentSummary(const Context& context) {
  const Summary summary = summaryOf(context.volume, context.request.path());
  const json fields = {{"directoryCount", summary.directories},  {"fileCount", summary.files},
                       {"length", summary.lengthBytes},          {"quota", -1},
                       {"spaceConsumed", summary.consumedBytes}, {"spaceQuota", -1}};
  context.http.respondJson({{"ContentSummary", fields}});
}

void getBlockLocations(const Context& context) {
  sendBlocks(context, context.volume.stat(context.request.path()),
             R"({"BlockLocations":{"BlockLocation":)", blockLocationJson);
}

void getLocatedBlocks(const Context& context) {
  const FileStatus status = context.volume.stat(context.request.path());
  sendBlocks(context, status,
             R"({"LocatedBlocks":{"fileLength":)" + std::to_string(status.size) +
                 R"(,"isLastBlockComplete":true,"isUnderConstruction":false,"locatedBlocks":)",
             locatedBlockJson);
}

void getSpace(const Context& context) {
  const std::string& path = context.request.path();
  struct trainfs_statfs space{};
  context.volume.check(trainfs_statfs(context.volume.get(), path.c_str(), &space), path);
  const json fields = {{"capacity", space.total_bytes},
                       {"remaining", space.available_bytes},
                       {"used", space.total_bytes - space.free_bytes}};
  context.http.respondJson({{"FsStatus", fields}});
}

// Those of HDFS. A "trashInterval" of 0 leaves the trash to the client's configuration.
void getServerDefaults(const Context& context) {
  const json fields = {{"blockSize", kReportedBlockBytes},
                       {"bytesPerChecksum", kCrcChunkBytes},
                       {"checksumType", 2},
                       {"encryptDataTransfer", false},
                       {"fileBufferSize", 4096},
                       {"keyProviderUri", ""},
                       {"replication", 3},
                       {"trashInterval", 0},
                       {"writePacketSize", 65536}};
  context.http.respondJson({{"FsServerDefaults", fields}});
}

void getTrashRoot(const Context& context) {
  context.http.respondJson({{"Path", homeDirectory(context) + "/.Trash"}});
}

void getHomeDirectory(const Context& context) {
  context.http.respondJson({{"Path", homeDirectory(context)}});
}

void checkAccess(const Context& context) {
  const std::string action = context.request.text("fsaction").value_or("");
  constexpr std::array kModes{R_OK, W_OK, X_OK};
  int mode = 0;
  for (size_t i = 0; i < kModes.size(); ++i) {
    if (action.size() != kModes.size() || (action[i] != '-' && action[i] != "rwx"[i]))
      throw invalidArgument("The parameter \"fsaction\" must have the form rwx or r--");
    if (action[i] != '-') mode |= kModes[i];
  }
  const std::string& path = context.request.path();
  context.volume.check(trainfs_access(context.volume.get(), path.c_str(), mode), path);
  context.http.respond(200);
}

}  // namespace trainfs::gateway
