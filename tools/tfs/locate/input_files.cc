#include "tfs/locate/input_files.h"

#include <dirent.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <system_error>
#include <utility>

#include "admin/output/plain_text.h"
#include "base/worker_pool.h"
#include "tfs/cli/command.h"
#include "tree/layout_xattr.h"
#include "tree/tree_walk.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kBatchFiles = 1024;
constexpr size_t kLocateThreadsMax = 16, kFilesPerThread = 8;

// Returns false at the end of the file. A record that is too long for a path is cut off.
bool readRecord(FILE* file, char separator, std::string& record) {
  record.clear();
  for (int byte = 0; record.size() < PATH_MAX; record += static_cast<char>(byte)) {
    byte = getc_unlocked(file);
    if (byte == EOF) return !record.empty();
    if (byte == separator) break;
  }
  return true;
}

// Removes what editors add. White space at the end stays if a file really has that name.
void tidyLine(std::string& path, bool isFirst) {
  if (isFirst && path.starts_with("\xef\xbb\xbf")) path.erase(0, 3);
  const size_t bytes = path.find_last_not_of(" \t\r") + 1;
  if (path.ends_with('\r')) path.pop_back();
  if (bytes < path.size() && access(path.c_str(), F_OK) != 0) path.resize(bytes);
}

}  // namespace

void InputFiles::fail(const std::string& what, int error) {
  failure(kLocateName, what, error);
  if (result_ == 0) result_ = error;
}

void InputFiles::add(std::string path) {
  enqueue({.path = std::move(path), .isNamed = true});
}

void InputFiles::addList(const std::string& list, char separator) {
  const bool isStdin = list == "-";
  const std::string name = isStdin ? "standard input" : list;
  const auto failToRead = [&](int error) { fail(name + ": " + std::strerror(error), error); };
  FILE* file = isStdin ? stdin : std::fopen(list.c_str(), "re");
  if (file == nullptr) return failToRead(errno);
  std::string path;
  for (uint64_t line = 1; readRecord(file, separator, path); ++line) {
    const char* wrong = nullptr;
    if (path.size() >= PATH_MAX) wrong = "the path is too long";
    if (path.find('\0') != std::string::npos)
      wrong = "found a NUL byte; use --null for the output of find -print0, and UTF-8 for text";
    if (wrong != nullptr) {
      fail(fmt::format("{}: line {}: {}", name, line, wrong), EINVAL);
      break;
    }
    if (separator == '\n') tidyLine(path, line == 1);
    if (!path.empty()) add(path);
  }
  if (std::ferror(file) != 0) failToRead(errno);
  if (!isStdin) std::fclose(file);
}

int InputFiles::finish() {
  flush();
  hideProgress();
  return result_;
}

void InputFiles::enqueue(Input input) {
  batch_.push_back(std::move(input));
  if (batch_.size() >= kBatchFiles) flush();
}

void InputFiles::examine(Input& input) {
  if (stat(input.path.c_str(), &input.status) != 0) {
    input.error = errno;
  } else if (S_ISREG(input.status.st_mode)) {
    auto layout = readLayout(input.path);
    if (layout) input.layout = std::move(*layout);
    if (layout.errnoOrZero() != ENODATA) input.error = layout.errnoOrZero();
  }
}

// A named directory starts batches of its own. They contain no named paths, so this nests once.
void InputFiles::flush() {
  std::vector<Input> inputs = std::exchange(batch_, {});
  {
    const size_t threads = std::min(kLocateThreadsMax, inputs.size() / kFilesPerThread);
    WorkerPool pool(threads > 1 ? threads : 0);
    for (Input& input : inputs) pool.post(nullptr, [&input] { examine(input); });
    pool.wait();
  }
  for (Input& input : inputs) take(input);
}

void InputFiles::walk(const std::string& directory) {
  const auto visit = [this](const Visit& found) {
    if (found.type == DT_REG || found.type == DT_LNK) enqueue({.path = found.path});
    return true;
  };
  const auto complain = [this](const std::string& path, int error) {
    fail(path + ": " + std::strerror(error), error);
  };
  // The slash makes the walk follow a symbolic link.
  TreeWalk(visit, complain).run(directory.ends_with('/') ? directory : directory + "/");
  flush();
}

void InputFiles::take(Input& input) {
  if (input.error == ENOENT && !input.isNamed)
    return warning(kLocateName, input.path + ": skipped a broken link or removed file");
  if (input.error != 0) return fail(input.path + ": " + layoutError(input.error), input.error);
  if (!S_ISREG(input.status.st_mode)) {
    if (!input.isNamed) return;
    if (S_ISDIR(input.status.st_mode)) return walk(input.path);
    return fail(input.path + ": not a regular file or directory", EINVAL);
  }
  if (input.isNamed) progress_.look();
  const auto [realPath, isFirst] = realPaths_.try_emplace(input.status.st_dev);
  if (isFirst) {
    std::error_code error;  // for example, the user may not search a parent of the directory
    realPath->second = std::filesystem::weakly_canonical(input.path, error);
    if (error) realPath->second = std::filesystem::absolute(input.path, error).lexically_normal();
  }
  const ClusterStatus* status = clusters_.statusFor(realPath->second, input.layout);
  if (status == nullptr) {
    if (isFirst || result_ == 0)
      fail(input.path + ": cannot get the nodes of its file system; see 'tfs check'", ENOTCONN);
    return;
  }
  if (isFirst) onFileSystem_(*status);
  // The MDS learns of a writer's new objects only with its next report.
  if (input.status.st_blocks * S_BLKSIZE >= input.status.st_size)
    for (auto& component : input.layout.components) component.exists.clear();
  onFile_(locateFile(std::move(input.path), input.status.st_size, input.layout, *status));
}

}  // namespace trainfs::tfs
