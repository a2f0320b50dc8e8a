// The ioctl(2) requests with which `tfs` has a mount work on the data of a file: move it to a new
// layout, read one of its replicas, or measure its OST. Such a job belongs to an open file
// description, and the last close cancels it. No request waits for the job. docs/formats/mount.md
// lists rights and errors.
#pragma once

#include <sys/ioctl.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace trainfs::client {

// Jobs that run at once on a mount, and for one user. A further start fails with EAGAIN.
inline constexpr size_t kMoveJobsMax = 32;
inline constexpr size_t kMoveJobsPerUserMax = 16;

// Text of a fixed capacity, padded with NUL bytes.
template <size_t Bytes>
struct PaddedText {
  std::array<char, Bytes> bytes{};

  // False: the text was too long, and has been cut.
  bool assign(std::string_view text) {
    bytes.fill('\0');
    return text.copy(bytes.data(), Bytes) == text.size();
  }
  std::string str() const {
    const std::string_view all(bytes.data(), Bytes);
    return std::string(all.substr(0, all.find('\0')));
  }
};

enum class MoveJobKind : uint32_t {
  kMove,
  kBlockingMove,  // writers wait for as long as the last step takes
  kDryRun,        // only checks the rights, the layout and the free space
  kReadReplica,   // reads one object from one OST, and returns a checksum of its content
  // The probes of `tfs bench`. The first three need a file with one stripe and one copy.
  kProbeRoundTrip,    // returns the median nanoseconds of a request without data
  kProbeLink,         // reads the first MiB again and again, and returns the nanoseconds
  kProbeDisk,         // has the OSS read the file without sending it, and returns the nanoseconds
  kEvictFromServers,  // drops all copies from the OSSs' page caches, and returns an Eviction
  kForgetDirectory,   // drops the cached entries of the file's directory, which must be private
  // As kMove and kDryRun, with MoveRequest::encodeAs set to the `parity` of the layout.
  kEncode,
  kEncodeDryRun,
};
inline constexpr uint32_t kProbeMillisecondsMax = 60'000;

struct MoveJobRequest {
  MoveJobKind kind = MoveJobKind::kMove;
  uint32_t generation = 0;  // ESTALE if the file's layout has another one; 0: any
  // The jobs of one user with the same `rateGroup` share this limit. 0: no limit.
  uint64_t bytesPerSecond = 0;
  uint64_t rateGroup = 0;
  // kReadReplica.
  uint32_t component = 0, stripe = 0, ost = 0;
  uint32_t milliseconds = 0;  // for which a probe sends requests, at least one; otherwise 0
  // Moves. See client::MoveRequest.
  PaddedText<256> node, rack;
  PaddedText<15360> layout;  // in text form
};
static_assert(sizeof(MoveJobRequest) == 15912);

struct MoveJobStatus {
  uint32_t finished = 0;
  int32_t error = 0;         // once finished: an errno, or 0
  uint64_t bytes = 0;        // copied or read so far
  uint64_t checksum = 0;     // kReadReplica: the same for replicas with the same size and content
                             // A probe returns its result here.
  PaddedText<1000> message;  // explains `error`, without the file's name
};
static_assert(sizeof(MoveJobStatus) == 1024);

inline constexpr unsigned kStartMoveJob = _IOW('t', 0x75, MoveJobRequest);
inline constexpr unsigned kGetMoveJobStatus = _IOR('t', 0x76, MoveJobStatus);
inline constexpr unsigned kCancelMoveJob = _IO('t', 0x77);

}  // namespace trainfs::client
