#include "trainfs/process/target.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <map>

#include "base/server_list.h"
#include "base/small_file.h"
#include "base/toml_error.h"
#include "trainfs/base/config.h"

namespace trainfs {

namespace {

constexpr size_t kTargetFileBytesMax = 64 * 1024;

std::string errnoText() {
  return std::strerror(errno);
}

bool isUuid(const std::string& text) {
  if (text.size() != 36) return false;
  for (size_t i = 0; i < text.size(); ++i) {
    bool dash = i == 8 || i == 13 || i == 18 || i == 23;
    bool hex = (text[i] >= '0' && text[i] <= '9') || (text[i] >= 'a' && text[i] <= 'f');
    if (dash ? text[i] != '-' : !hex) return false;
  }
  return true;
}

bool isFsname(const std::string& text) {
  return !text.empty() && text.size() <= kFsnameBytesMax &&
         std::all_of(text.begin(), text.end(), [](char c) {
           return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                  c == '_' || c == '-';
         });
}

// Takes keys out of the table one by one, so that what is left is what nobody knows.
class KeyReader {
 public:
  KeyReader(std::string path, toml::table table)
      : path_(std::move(path)), table_(std::move(table)) {
    for (auto& [key, node] : table_) lines_.emplace(key.str(), key.source().begin.line);
  }

  template <typename T>
  T require(const char* key) {
    auto* node = table_.get(key);
    if (node == nullptr) return fail(key, "is missing"), T{};
    auto value = node->value_exact<T>();
    if (!value) return fail(key, "has the wrong type"), T{};
    table_.erase(key);
    return *value;
  }

  std::vector<std::string> strings(const char* key) {
    std::vector<std::string> values;
    auto* node = table_.get(key);
    if (node == nullptr) return values;
    auto* array = node->as_array();
    if (array == nullptr) return fail(key, "must be an array of strings"), values;
    for (auto& element : *array) {
      auto text = element.value_exact<std::string>();
      if (!text) return fail(key, "must be an array of strings"), values;
      values.push_back(*text);
    }
    table_.erase(key);
    return values;
  }

  void fail(const std::string& key, const std::string& what) {
    if (!wrong_.empty()) return;
    auto line = lines_.find(key);
    wrong_ = wrongKey(path_, line == lines_.end() ? 0 : line->second, key, what);
  }

  std::string finish() {
    if (wrong_.empty() && !table_.empty())
      fail(std::string(table_.begin()->first.str()), "is unknown");
    return wrong_;
  }
  bool ok() const { return wrong_.empty(); }

 private:
  std::string path_;
  toml::table table_;
  std::map<std::string, size_t> lines_;
  std::string wrong_;
};

uint32_t readIndex(KeyReader& keys) {
  int64_t index = keys.require<int64_t>("index");
  if (index < 0 || index > UINT32_MAX) return keys.fail("index", "is out of range"), 0;
  return static_cast<uint32_t>(index);
}

// An administrator who edits the file may write Lustre NIDs.
std::vector<std::string> readMgsNodes(KeyReader& keys) {
  std::vector<std::string> nodes;
  for (auto& entry : keys.strings("mgsnode")) {
    if (entry.find('@') == entry.npos)
      nodes.push_back(entry);
    else if (auto wrong = expandServerList(entry, nodes); !wrong.empty())
      keys.fail("mgsnode", "is invalid: " + wrong);
  }
  return nodes;
}

std::string readKeys(KeyReader& keys, Target& target) {
  int64_t version = keys.require<int64_t>("version");
  if (keys.ok() && version != kTargetVersion)
    keys.fail("version", "is " + std::to_string(version) + ", but only " +
                             std::to_string(kTargetVersion) + " is supported");
  // What an unknown version has further down is not ours to judge.
  if (!keys.ok()) return keys.finish();
  auto kind = keys.require<std::string>("kind");
  if (keys.ok() && kind != "mdt" && kind != "ost")
    keys.fail("kind", "is '" + kind + "', must be 'mdt' or 'ost'");
  target.kind = kind == "mdt" ? Target::Kind::kMdt : Target::Kind::kOst;
  target.fsname = keys.require<std::string>("fsname");
  target.index = readIndex(keys);
  target.uuid = keys.require<std::string>("uuid");
  target.mgs = keys.require<bool>("mgs");
  target.mgsNodes = readMgsNodes(keys);
  target.learntMgsNodes = keys.strings("mgsnode_learnt");
  return keys.finish();
}

std::string encodeNodes(const std::string& key, const std::vector<std::string>& nodes) {
  std::string text = key + " = [";
  for (auto& node : nodes) text += (&node == &nodes[0] ? "\"" : ", \"") + node + "\"";
  return text + "]\n";
}

std::string checkNodes(const std::string& key, const std::vector<std::string>& nodes) {
  if (nodes.size() > kMgsNodesMax)
    return key + " has " + std::to_string(nodes.size()) + " entries, the limit is " +
           std::to_string(kMgsNodesMax);
  for (auto& node : nodes)
    if (auto wrong = checkMgsNode(node); !wrong.empty()) return key + " '" + node + "' " + wrong;
  return "";
}

}  // namespace

std::string targetName(const Target& target) {
  char suffix[16];
  std::snprintf(suffix, sizeof suffix, "-%s%04x", target.kind == Target::Kind::kMdt ? "MDT" : "OST",
                target.index);
  return target.fsname + suffix;
}

std::string checkFsname(const std::string& fsname) {
  return isFsname(fsname) ? ""
                          : "must be 1 to " + std::to_string(kFsnameBytesMax) +
                                " characters of A-Z, a-z, 0-9, '_' and '-'";
}

std::string checkMgsNode(const std::string& node) {
  HostPort parsed;
  bool good =
      parseHostPort(node, kDefaultMdsPort, parsed) && parsed.port != 0 && parsed.host != "*";
  return good ? "" : "must be HOST[:PORT]";
}

std::string checkTarget(const Target& target) {
  bool mdt = target.kind == Target::Kind::kMdt;
  if (auto wrong = checkFsname(target.fsname); !wrong.empty())
    return "fsname '" + target.fsname + "' " + wrong;
  uint32_t indexMax = mdt ? kMdtIndexMax : kOstIndexMax;
  if (target.index > indexMax)
    return "index " + std::to_string(target.index) + " is out of range, 0 to " +
           std::to_string(indexMax);
  if (!isUuid(target.uuid)) return "uuid '" + target.uuid + "' is not a UUID";
  if (target.mgs && !mdt) return "mgs is only valid for an MDT";
  if (target.mgs && target.index != 0) return "mgs is only valid for the MDT with index 0";
  bool needsMgs = !target.mgs;
  if (needsMgs && target.mgsNodes.empty())
    return "mgsnode is missing: every target needs the address of the MGS, except the first MDT, "
           "which is formatted with --mgs";
  auto wrong = checkNodes("mgsnode", target.mgsNodes);
  return wrong.empty() ? checkNodes("mgsnode_learnt", target.learntMgsNodes) : wrong;
}

std::string decodeTarget(const std::string& content, const std::string& path, Target& target) {
  try {
    KeyReader keys(path, toml::parse(content, path));
    Target decoded;
    if (auto wrong = readKeys(keys, decoded); !wrong.empty()) return wrong;
    if (auto wrong = checkTarget(decoded); !wrong.empty()) return path + ": " + wrong;
    target = std::move(decoded);
    return "";
  } catch (const toml::parse_error& error) {
    return parseErrorText(path, content, error);
  }
}

std::string encodeTarget(const Target& target) {
  std::string text = "# A trainfs target, written by mkfs.trainfs. See docs/formats/target.md.\n";
  text += "version = " + std::to_string(kTargetVersion) + "\n";
  text += std::string("kind = \"") + (target.kind == Target::Kind::kMdt ? "mdt" : "ost") + "\"\n";
  text += "fsname = \"" + target.fsname + "\"\n";
  text += "index = " + std::to_string(target.index) + "\n";
  text += "uuid = \"" + target.uuid + "\"\n";
  text += std::string("mgs = ") + (target.mgs ? "true" : "false") + "\n";
  text += encodeNodes("mgsnode", target.mgsNodes);
  // Only where there are any: older servers do not know the key.
  if (!target.learntMgsNodes.empty()) text += encodeNodes("mgsnode_learnt", target.learntMgsNodes);
  return text;
}

std::string loadTarget(const std::string& directory, Target& target) {
  std::string path = directory + "/" + kTargetFile, content;
  auto wrong = readSmallFile(path, kTargetFileBytesMax, content);
  if (wrong.empty()) return decodeTarget(content, path, target);
  bool unformatted =
      access(directory.c_str(), F_OK) == 0 && access(path.c_str(), F_OK) != 0 && errno == ENOENT;
  return wrong + (unformatted ? "; format the directory with mkfs.trainfs first" : "");
}

std::string saveTarget(const std::string& directory, const Target& target) {
  std::string path = directory + "/" + kTargetFile;
  if (auto wrong = checkTarget(target); !wrong.empty()) return path + ": " + wrong;
  return replaceFile(path, encodeTarget(target), 0644) ? "" : path + ": " + errnoText();
}

std::string lockTarget(const std::string& directory, TargetLock& lock) {
  TargetLock taken(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!taken) return directory + ": " + errnoText();
  while (flock(*taken, LOCK_EX | LOCK_NB) != 0) {
    if (errno == EINTR) continue;
    return directory + ": " + (errno == EWOULDBLOCK ? "in use by another process" : errnoText());
  }
  lock = std::move(taken);
  return "";
}

}  // namespace trainfs
