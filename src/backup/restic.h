// Runs restic on the repository of one destination. The functions block, and throw Failure.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "backup/restic_process.h"
#include "backup_formats/policy.h"

namespace trainfs::tfs {

struct MissingFile {
  std::string path, reason;
};

class Restic {
 public:
  // Exit statuses.
  static constexpr int kIncomplete = 3, kNoRepository = 10, kLocked = 11, kWrongPassword = 12;
  static constexpr size_t kUnreadMax = 10'000;

  using Sink = std::function<void(std::string_view bytes)>;
  struct Options {
    std::string directory = "/";
    bool isProbe = false;  // it must end within the destination's timeout
    // Interrupts a backup at an entry that it cannot read, if this returns true.
    std::function<bool(const MissingFile&)> stopsAt = nullptr;
    // Writes the only file of a backup. It is called once restic has locked the repository.
    std::function<void(const Sink&)> produce = nullptr;
    bool keepsErrors = false;
  };
  struct Ended {
    int status = 0;
    std::string output;               // standard output
    std::string reason;               // the first errors and the last, on one line
    std::string errors;               // with `keepsErrors`: the first 64 MiB of standard error
    std::vector<MissingFile> unread;  // by their paths from the directory
    bool wasStopped = false;          // by `stopsAt`
    bool isFull = false;              // the destination has no space left
  };

  explicit Restic(backup::Destination destination) : destination_(std::move(destination)) {}

  Ended run(const std::vector<std::string>& arguments, const Options& options) const;
  Ended run(const std::vector<std::string>& arguments) const { return run(arguments, Options()); }
  // Returns the output, or throws "cannot ACTION at REPOSITORY: REASON".
  std::string require(const char* action, const Ended& ended) const;

 private:
  ResticProcess::Launch launchOf(const std::vector<std::string>& arguments) const;

  backup::Destination destination_;
};

}  // namespace trainfs::tfs
