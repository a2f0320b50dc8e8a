// What mounts report to MDT0 about their I/O, and what MDT0 tells tools, as plain values. Pure.
// docs/design/activity.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "activity/limit_rules.h"
#include "activity/usage.h"
#include "trainfs/types.h"

namespace trainfs::activity {

// A decoder cuts longer lists and texts of a report.
inline constexpr size_t kJobNameBytesMax = 96, kFactsBytesMax = 4096;
inline constexpr size_t kJobsPerReportMax = 64, kFilesPerJobMax = 16, kOstsPerReportMax = 64;
inline constexpr size_t kDemandsPerReportMax = 256;
inline constexpr size_t kLossExamplesMax = 3, kLossExampleBytesMax = 512, kLossesPerViewMax = 1024;

inline constexpr uint64_t kLossShownSeconds = 86'400;

// `tfs profile` sets it to a random hexadecimal number for its command.
inline constexpr const char* kProfileVariable = "TRAINFS_PROFILE";
inline constexpr const char* kUnknownJob = "(unknown)";

// Smaller files are not worth restriping.
inline constexpr uint64_t kRestripeBytesMin = 64 * kMiB;

// What decides whether a file should be restriped. Older programs do not report it.
struct FileShape {
  // Of the component with the most data on each stripe: the stripes that have data, and the first.
  uint32_t stripes = 0;  // 0: unknown, or the data is on the MDT
  ChainId chain = {};
  // Of the last component that has objects. A migration keeps these two.
  uint64_t stripeBytes = 0;
  std::string pool = {};
};

struct FileUse {
  InodeId inode;
  uint64_t readBytes = 0, writtenBytes = 0, requests = 0, microseconds = 0;
  // Of the layout component that was used last. `chain` holds its first stripe.
  uint64_t sizeBytes = 0;
  uint32_t stripes = 0;  // 0: unknown, or the data is on the MDT
  ChainId chain = {};
  uint32_t threads = 0, mounts = 0;
  std::string job = {}, path = {};  // only in a View; the path may be empty
  FileShape shape = {};

  uint64_t bytes() const { return readBytes + writtenBytes; }
  // Adds the four counters, and takes the newer layout.
  void add(const FileUse& more);
};

// Adds `more` to the entry of the same file, or as a new entry.
void addFile(std::vector<FileUse>& files, const FileUse& more);
// Sorts by time, longest first, and drops all after the first `most`.
void keepSlowest(std::vector<FileUse>& files, size_t most);

struct JobKey {
  std::string name;
  uint32_t uid = 0;
  uint64_t profile = 0;  // 0: not under `tfs profile`
  auto operator<=>(const JobKey&) const = default;
};

struct JobUse {
  JobKey key;
  Usage usage = {};
  std::vector<FileUse> files = {};
  uint32_t threads = 0;  // that were active lately
  // Only in a View. A row that has expired and returns gets a new number.
  uint32_t mounts = 0;
  uint64_t row = 0, ageMilliseconds = 0, idleMilliseconds = 0;
};

struct MountUse {
  uint64_t session = 0;
  std::string name, node;
  Usage usage = {};
  std::string facts = {};  // the `host` lines of docs/formats/stats.md
  uint64_t idleMilliseconds = 0;
};

struct OstUse {
  uint32_t index = 0;
  Usage usage = {};
};

// What a mount has used of a limit lately.
inline constexpr uint64_t kWantsMore = UINT64_MAX;  // as a rate: its share was too small
struct Demand {
  Scope scope = Scope::kJob;
  std::string subject;
  Rates rates = {};
};

// The changes that a client process has lost, or the directories that it held when its session
// ended.
struct Loss {
  uint64_t count = 0;
  std::vector<std::string> examples = {};  // paths
  uint64_t ageSeconds = 0;                 // of the last loss, when the client reported it
  // Only in a View.
  std::string client = {};
  uint64_t timeSeconds = 0;  // since 1970, by the MDS's clock
};

// The counters of a report are increments.
struct Report {
  uint64_t number = 0;  // the same only if the report is resent
  Usage usage = {};
  std::vector<JobUse> jobs = {};
  std::vector<OstUse> osts = {};
  std::vector<Demand> demands = {};
  std::string facts = {};
  Loss loss = {};  // A report with a loss has nothing else.
};

struct Reply {
  uint32_t intervalMilliseconds = 0;
  int64_t clockMilliseconds = 0;   // of the MDS, since 1970
  std::vector<Rates> shares = {};  // one for each demand
};

struct Query {
  enum Part : uint32_t {
    kJobs = 1,
    kJobFiles = 2,  // needs `job` or `profile`
    kMounts = 4,
    kFacts = 8,  // of the mounts
    kOsts = 16,
    kFiles = 32,
    kLosses = 64,  // the only part that other MDTs have too
    kLossPaths = 128,
  };
  uint32_t parts = 0;
  // These select jobs.
  std::string job = {};
  uint64_t profile = 0;
  std::optional<uint32_t> uid = {};
};

// The counters are totals within the epoch, except those of `files`.
struct View {
  uint64_t epoch = 0;  // differs after a change of the leader
  uint64_t uptimeMilliseconds = 0;
  uint32_t intervalMilliseconds = 0;  // between two reports of a mount
  bool complete = false;              // false: the caller may see only some jobs, and nothing else
  Usage total = {};
  std::vector<JobUse> jobs = {};
  std::vector<MountUse> mounts = {};
  std::vector<OstUse> osts = {};
  std::vector<FileUse> files = {};  // the busiest of the last complete window
  uint32_t fileWindowMilliseconds = 0;
  std::vector<Loss> losses = {};     // as clients have reported them
  std::vector<Loss> abandoned = {};  // holds of this MDT
};

// The same view, with each counter less what it was in an earlier view of the same query. The
// uptime becomes the time between the two. A view of another epoch counts as empty.
View changeBetween(const View& before, View now);

}  // namespace trainfs::activity
