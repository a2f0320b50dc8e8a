// What a mount records for its successor, beside the records of the client library. A release must
// read those of all earlier ones: see docs/formats/client-records.md before you change one.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "client/records/record_file.h"
#include "trainfs/types.h"

namespace trainfs::client {

struct MountRecord {
  static constexpr RecordKind kKind = RecordKind::kMount;
  uint64_t present = 1;
  InodeId root;
  uint64_t device = 0;
  uint32_t restarts = 0, crashes = 0;
  int64_t pausedAtNanoseconds = 0;  // by BootClock; 0: the mount is not being handed over
  uint8_t keepsCaches = 0;          // see handOver()
  uint8_t hasNameLeases = 0;        // some were valid at the handover
  uint8_t forgetsSingleNames = 0;   // only releases before 0.3.0 use it
  // The kernel sends INIT only once.
  std::array<std::byte, 256> initRequest{};
  uint32_t initFlags = 0, initFlags2 = 0;  // of the reply
};
static_assert(sizeof(MountRecord) == 312);

struct TextRecord {
  static constexpr RecordKind kKind = RecordKind::kText;
  enum class Topic : uint32_t {
    kMountPoint = 1,
    kDirectory = 2,  // from which relative paths in the command line count
    kUuid = 3,
    kServers = 4,     // of MDT0, separated by commas
    kOptions = 5,     // after the last remount
    kProgram = 6,     // the path that the supervisor runs
    kLeasesOnly = 7,  // the last generation in which the kernel had only leased entries
  };
  Topic topic = Topic::kMountPoint;
  uint32_t serial = 0;  // the highest one of a topic counts
  std::array<char, 8184> text{};
};
static_assert(sizeof(TextRecord) == 8192);

// The start of a FUSE request that has no reply yet, as the kernel has written it.
struct RequestRecord {
  static constexpr RecordKind kKind = RecordKind::kRequest;
  std::array<std::byte, 1024> bytes;
};

// An open file or directory.
struct HandleRecord {
  static constexpr RecordKind kKind = RecordKind::kHandle;
  uint64_t handle = 0;
  InodeId inode;
  uint64_t request = 0;  // that opened it; the kernel has the handle once that has its reply
  uint64_t lossMark = 0;
  uint64_t grant = 0;
  int32_t openFlags = 0;
  uint32_t inodeFlags = 0;
  int32_t backingFile = 0;  // always 0; see checkInheritable()
  bool isDirectory = false;
  bool cached = false, streamed = false, retained = false;  // see KernelHandle
  bool appendOnly = false;
  uint32_t settings = 0;  // see InheritedSizes
};
static_assert(sizeof(HandleRecord) == 64);

// Thread-safe, except for mount(), which belongs to the main thread.
class MountRecords {
 public:
  // Both throw std::runtime_error. The second is for a file from RecordFile::open(), once the
  // predecessor has ended.
  MountRecords();
  explicit MountRecords(std::unique_ptr<RecordFile> inherited);

  // The texts of a file that is not loaded yet.
  static std::map<TextRecord::Topic, std::string> peekTexts(const RecordFile& file);

  RecordFile& file() { return *file_; }
  MountRecord& mount() { return *mount_; }
  std::string text(TextRecord::Topic topic) const;  // empty if there is none
  // A text that is too long for a record is ignored.
  void setText(TextRecord::Topic topic, std::string_view text);

 private:
  const std::unique_ptr<RecordFile> file_;
  Recorded<MountRecord> mount_;
  mutable std::mutex mutex_;
  std::map<TextRecord::Topic, Recorded<TextRecord>> texts_;
};

}  // namespace trainfs::client
