// What the sub-commands of tfs share: how they are listed, how they complain, how they exit.
// Exit codes as lfs: 0, 4 for a wrong command line, else the errno of the first failure.
#pragma once

#include <cerrno>
#include <cstdint>
#include <functional>
#include <string>

#include "admin/cluster/failure.h"

namespace trainfs::tfs {

inline constexpr int kExitUsage = 4;

struct Command {
  const char* name;
  const char* summary;
  const char* help;  // printed by --help: usage, options, examples
  int (*run)(int argc, char** argv);
};

extern const Command kSetstripe, kGetstripe, kFind, kPath2fid, kFid2path, kDf, kOsts, kMdts, kMds,
    kCheck, kFsck, kFeatures, kStats, kChangelog, kChangelogRegister, kChangelogDeregister,
    kChangelogClear, kQuota, kSetquota, kProject, kMkdir, kGetdirstripe, kMigrate, kPool, kGetParam,
    kSetParam, kUpgrade, kHealth, kClients, kOst, kChain, kScrub, kMirror, kRebalance, kTier,
    kHeatGet, kLocate, kSetdirstripe, kGetname, kDataVersion, kWarmup, kLadvise, kCache, kClient,
    kPack, kUnpack, kIndex, kDu, kBucket, kHsmState, kHsmRestore, kHsmRelease, kHsmArchive;

// "tfs NAME: WHAT" and where help is, on stderr. Returns kExitUsage.
int usageError(const char* command, const std::string& what);

// "tfs NAME: WHAT" on stderr. Returns `code`, an errno.
int failure(const char* command, const std::string& what, int code);
void warning(const char* command, const std::string& what);
// The same for "'PATH': WHY". Without `why`, it prints strerror().
int pathFailure(const char* command, const std::string& path, int code,
                const std::string& why = {});
int notOnTrainfs(const char* command, const std::string& path, int code = ENOTTY);
// Calls warning(), for an engine that does not know its command.
std::function<void(const std::string&)> warningsOf(const char* command);
// Prints a Failure that `body` throws, and returns its code. Other runtime errors give EIO.
int reportingFailures(const char* command, const std::function<int()>& body);
// Prints the error, if it is one, and returns its code.
int reportError(const Command& command, const Failure& error);

// The failures of a command that continues after them. Belongs to one thread.
class Failures {
 public:
  explicit Failures(const char* command) : command_(command) {}

  void add(const std::string& path, int error, const std::string& why = {}) {
    note(pathFailure(command_, path, error, why));
  }
  // Takes the result of a step that has printed its own failure, or 0.
  void note(int code) {
    if (code != 0 && count_++ == 0) firstError_ = code;
  }
  uint64_t count() const { return count_; }
  int firstError() const { return firstError_; }

 private:
  const char* const command_;
  uint64_t count_ = 0;
  int firstError_ = 0;
};

// Calls `use` with every item, also after a failure. Returns the first result that is not 0.
int firstErrorOf(const auto& items, const auto& use) {
  int result = 0;
  for (const auto& item : items)
    if (const int code = use(item); result == 0) result = code;
  return result;
}

}  // namespace trainfs::tfs
