// The operations that describe files and directories.
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <map>
#include <nlohmann/json.hpp>

#include "gateway/operations.h"

namespace trainfs::gateway {
namespace {

using nlohmann::json;

// Programs split their input by blocks, and a stripe would make the pieces too small.
constexpr uint64_t kReportedBlockBytes = 128 << 20;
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

// Sends the entries of a directory while they are read.
class ListingResponse {
 public:
  explicit ListingResponse(const Context& context) : context_(context) {}

  void add(const std::string& name, const FileStatus& status) {
    entries_.emplace(name, status);
    if (entries_.size() == kSortedEntriesMax) sendEntries();
  }

  void finish() {
    sendEntries();
    context_.http.sendChunk(text_ + "]}}");
    context_.http.sendChunk({});
  }

 private:
  void sendEntries() {
    if (context_.http.status() == 0) context_.http.beginChunkedJson();
    for (const auto& [name, status] : entries_) {
      text_ += std::exchange(separator_, ",") + jsonText(describe(name, status));
      if (text_.size() >= kChunkBytes) context_.http.sendChunk(std::exchange(text_, {}));
    }
    entries_.clear();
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

  const Context& context_;
  IdNames names_;
  std::map<std::string, FileStatus> entries_;
  std::string text_ = R"({"FileStatuses":{"FileStatus":[)";
  const char* separator_ = "";
};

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

// The nodes that have the most bytes of a block, as many as one stripe has copies.
json blockJson(const Context& context, uint64_t begin, uint64_t end) {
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
  json hosts = json::array(), topology = json::array(), types = json::array();
  for (const auto& [place, bytes] : best) {
    const auto& [node, rack] = place;
    hosts.push_back(node);
    topology.push_back("/" + (rack.empty() ? "default-rack" : rack) + "/" + node);
    types.push_back("DISK");
  }
  return {{"cachedHosts", json::array()}, {"corrupt", false},         {"hosts", hosts},
          {"length", end - begin},        {"names", hosts},           {"offset", begin},
          {"storageTypes", types},        {"topologyPaths", topology}};
}

}  // namespace

void getFileStatus(const Context& context) {
  IdNames names;
  const FileStatus status = context.volume.stat(context.request.path());
  context.http.respondJson({{"FileStatus", statusJson(status, "", names)}});
}

void listStatus(const Context& context) {
  const std::string& path = context.request.path();
  const FileStatus status = context.volume.stat(path);
  ListingResponse response(context);
  if (S_ISDIR(status.mode)) {
    context.volume.forEachEntry(path, TRAINFS_WITH_STAT, [&](const trainfs_dirent& entry) {
      response.add(entry.name, entry.stat);
    });
  } else {
    response.add("", status);
  }
  response.finish();
}

void getContentSummary(const Context& context) {
  const std::string& path = context.request.path();
  Summary summary;
  summarize(context.volume, path, context.volume.stat(path), summary);
  const json fields = {{"directoryCount", summary.directories},  {"fileCount", summary.files},
                       {"length", summary.lengthBytes},          {"quota", -1},
                       {"spaceConsumed", summary.consumedBytes}, {"spaceQuota", -1}};
  context.http.respondJson({{"ContentSummary", fields}});
}

void getBlockLocations(const Context& context) {
  const std::string& path = context.request.path();
  const uint64_t offset = context.request.number("offset", 0).value_or(0);
  const uint64_t length = context.request.number("length", 0).value_or(INT64_MAX);
  const FileStatus status = context.volume.stat(path);
  if (!S_ISREG(status.mode)) context.volume.check(-EISDIR, path);
  context.volume.check(trainfs_access(context.volume.get(), path.c_str(), R_OK), path);
  const uint64_t end = std::min(offset + length, status.size);
  context.http.beginChunkedJson();
  context.http.sendChunk(R"({"BlockLocations":{"BlockLocation":[)");
  const char* separator = "";
  for (uint64_t at = offset - (offset % kReportedBlockBytes); offset < end && at < end;
       at += kReportedBlockBytes) {
    const json block = blockJson(context, at, std::min(at + kReportedBlockBytes, status.size));
    context.http.sendChunk(std::exchange(separator, ",") + jsonText(block));
  }
  context.http.sendChunk("]}}");
  context.http.sendChunk({});
}

void getHomeDirectory(const Context& context) {
  context.http.respondJson({{"Path", "/user/" + context.volume.account().name}});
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
