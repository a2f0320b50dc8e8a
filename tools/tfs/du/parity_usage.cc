#include "tfs/du/parity_usage.h"

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "admin/output/counts.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "admin/services/manager_client.h"
#include "protocol/manager_status.h"
#include "tfs/cli/command.h"
#include "tfs/move/file_set.h"
#include "tiering/parity_rule.h"
#include "trainfs/protocol/fragments.h"
#include "tree/layout_xattr.h"

namespace trainfs::tfs {
namespace {

struct ParityAmount {
  uint64_t files = 0, bytes = 0;
  int64_t savedBytes = 0;

  void add(const ParityAmount& more) {
    files += more.files;
    bytes += more.bytes;
    savedBytes += more.savedBytes;
  }
  std::string text() const { return counted(files, "file") + ", " + formatBytes(bytes); }
};

struct ParityUsage {
  ParityAmount encoded, encodable, small;
};

class ParitySurvey {
 public:
  explicit ParitySurvey(Failures& failures) : failures_(failures) {}

  void add(const FoundFile& file) {
    const auto sizeBytes = static_cast<uint64_t>(file.status.st_size);
    const uint64_t usedBytes = static_cast<uint64_t>(file.status.st_blocks) * 512;
    ParityAmount amount{.files = 1, .bytes = std::min(sizeBytes, usedBytes)};
    if (sizeBytes < kEncodedFileBytesMin) {
      usage_.small.add(amount);
      return;
    }
    const auto layout = readLayout(file.reachable, file.isNamed);
    if (const int code = layout.errnoOrZero(); code != 0 && code != ENOENT && code != ENODATA)
      failures_.add(file.path, code, layoutError(code));
    if (!layout || layout->released) return;
    // All offered codes need the same space.
    const ParityCode code = layout->isEncoded() ? layout->code : kOfferedCodes.front();
    amount.savedBytes = tiering::bytesSavedBy(code, *layout, sizeBytes, usedBytes);
    if (!layout->isEncoded()) amount.savedBytes = std::max<int64_t>(amount.savedBytes, 0);
    if (isCountedAlready(file, *layout)) amount = {.files = 1};
    (layout->isEncoded() ? usage_.encoded : usage_.encodable).add(amount);
  }

  const ParityUsage& usage() const { return usage_; }

 private:
  static constexpr size_t kSharedFilesMax = 1'000'000;

  // Clones and snapshots store their data once.
  bool isCountedAlready(const FoundFile& file, const Layout& layout) {
    if (!layout.isShared()) return false;
    const std::pair objects(layout.objectInode({file.status.st_ino}).value, layout.generation);
    if (shared_.contains(objects)) return true;
    if (shared_.size() < kSharedFilesMax) shared_.insert(objects);
    return false;
  }

  Failures& failures_;
  ParityUsage usage_;
  std::set<std::pair<uint64_t, uint32_t>> shared_;
};

// An empty path stands for the grand total.
nlohmann::json parityUsageJson(const std::string& path, const ParityUsage& usage) {
  return {{"path", textOrNull(path)},
          {"encoded_files", usage.encoded.files},
          {"encoded_bytes", usage.encoded.bytes},
          {"saved_bytes", usage.encoded.savedBytes},
          {"encodable_files", usage.encodable.files},
          {"encodable_bytes", usage.encodable.bytes},
          {"savable_bytes", usage.encodable.savedBytes},
          {"small_files", usage.small.files},
          {"small_bytes", usage.small.bytes}};
}

std::string parityUsageText(const std::string& path, const ParityUsage& usage) {
  const int64_t saved = usage.encoded.savedBytes;
  return (path.empty() ? "total" : listedName(path)) + "\n  encoded:      " + usage.encoded.text() +
         (saved < 0 ? "; costs " : "; saved ") +
         formatBytes(static_cast<uint64_t>(std::abs(saved))) +
         "\n  not encoded:  " + usage.encodable.text() + "; encoding would save " +
         formatBytes(static_cast<uint64_t>(usage.encodable.savedBytes)) +
         "\n  below 16 MiB: " + usage.small.text();
}

// Only administrators may ask the manager.
void warnOfStuckEncoding(const Mount& mount) {
  const auto manager = askManager(mount);
  const Activity* activity = manager.status.find(kParityPolicy, "");
  if (activity == nullptr) return;
  for (const std::string& problem : activity->problems)
    warning(kDu.name, "the manager reports: " + printable(problem));
}

}  // namespace

int printParityUsage(const std::vector<std::string>& paths, bool addsTotal, bool json) {
  Failures failures(kDu.name);
  bool isFirst = true;
  const auto print = [&](const std::string& path, const ParityUsage& usage) {
    hideProgress();
    if (json)
      std::printf("%s\n%s", isFirst ? "[" : ",", jsonLine(parityUsageJson(path, usage)).c_str());
    else
      std::puts(parityUsageText(path, usage).c_str());
    isFirst = false;
  };
  ParityUsage total;
  std::set<std::string> askedMounts;
  for (const std::string& path : paths) {
    for (const FileSet& set : FileSet::of({path}, failures)) {
      ParitySurvey survey(failures);
      set.walk([&](const FoundFile& file) { survey.add(file); }, &failures);
      print(path, survey.usage());
      total.encoded.add(survey.usage().encoded);
      total.encodable.add(survey.usage().encodable);
      total.small.add(survey.usage().small);
      if (!json && askedMounts.insert(set.mount().point).second) warnOfStuckEncoding(set.mount());
    }
  }
  if (addsTotal) print("", total);
  if (json) std::puts(isFirst ? "[]" : "\n]");
  return failures.firstError();
}

}  // namespace trainfs::tfs
