// Finds the regular files that paths, trees and lists name, and locates them. The layouts of a
// batch of files are fetched on several threads; the callbacks run on the caller's, in order.
#pragma once

#include <sys/stat.h>

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "admin/output/progress.h"
#include "tfs/access/cluster_cache.h"
#include "tfs/locate/file_ranges.h"

namespace trainfs::tfs {

inline constexpr const char* kLocateName = "locate";

class InputFiles {
 public:
  // `onFileSystem` is called before the first file of each mounted file system.
  InputFiles(std::function<void(const ClusterStatus&)> onFileSystem,
             std::function<void(LocatedFile)> onFile)
      : onFileSystem_(std::move(onFileSystem)), onFile_(std::move(onFile)) {}

  // A file or a tree. Below it, symbolic links to files are followed, and other links are not.
  void add(std::string path);
  // The paths in a file, or in standard input for "-". `separator` is '\n' or '\0'.
  void addList(const std::string& list, char separator);
  // Returns the errno of the first failure, or 0. Each failure has been printed.
  int finish();

 private:
  struct Input {
    std::string path;
    bool isNamed = false;  // by the user, and not found in a tree
    int error = 0;
    struct stat status = {};
    Layout layout = {};
  };

  void enqueue(Input input);
  void flush();
  static void examine(Input& input);
  void take(Input& input);
  void walk(const std::string& directory);
  void fail(const std::string& what, int error);

  const std::function<void(const ClusterStatus&)> onFileSystem_;
  const std::function<void(LocatedFile)> onFile_;
  std::vector<Input> batch_;
  ClusterCache clusters_{kLocateName};
  std::map<dev_t, std::string> realPaths_;  // of one file on each file system
  Progress progress_;
  int result_ = 0;
};

}  // namespace trainfs::tfs
