#include "tree/mount_job.h"

#include <sys/ioctl.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <random>
#include <thread>

#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

JobState refusedJob(int error) {
  switch (error) {
    case ENOTTY:
      return {true, error, "the mount's client is too old for this; upgrade it and mount again"};
    case ESHUTDOWN:
      return {true, error, "the file system is being unmounted"};
    case ESRCH:
      return {true, error,
              "the mount's client was restarted meanwhile; the file is intact, so run the command "
              "again"};
    default:
      return {true, error, std::strerror(error)};
  }
}

}  // namespace

JobState startJob(const Descriptor& file, const client::MoveJobRequest& request) {
  return ioctl(*file, client::kStartMoveJob, &request) == 0 ? JobState{} : refusedJob(errno);
}

JobState jobState(const Descriptor& file) {
  client::MoveJobStatus status;
  if (ioctl(*file, client::kGetMoveJobStatus, &status) != 0) return refusedJob(errno);
  return {status.finished != 0, status.error, status.message.str(), status.bytes, status.checksum};
}

void cancelJob(const Descriptor& file) {
  (void)ioctl(*file, client::kCancelMoveJob);
}

JobState runMountJob(const Descriptor& file, const client::MoveJobRequest& request,
                     const std::function<void(const JobState&)>& watch) {
  const auto startedAt = std::chrono::steady_clock::now();
  auto state = startJob(file, request);
  while (!state.finished || state.error == EAGAIN) {
    std::this_thread::sleep_for(pollInterval(std::chrono::steady_clock::now() - startedAt));
    state = state.finished ? startJob(file, request) : jobState(file);
    if (watch) watch(state);
  }
  return state;
}

std::chrono::nanoseconds pollInterval(std::chrono::nanoseconds age) {
  return std::clamp<std::chrono::nanoseconds>(age / 8, std::chrono::microseconds(500),
                                              std::chrono::milliseconds(50));
}

std::optional<uint64_t> parseBandwidth(std::string text) {
  if (text.ends_with("/s")) text.resize(text.size() - 2);
  const bool hasUnit = text.find_first_not_of("0123456789.") != std::string::npos;
  if (lowerCase(text).starts_with("0x")) return std::nullopt;
  return parseSize(hasUnit ? text : text + "M");
}

std::string bandwidthError(const std::string& text) {
  return "invalid bandwidth '" + text + "': expected MiB per second, or a size such as 500K or 2G";
}

uint64_t ownRateGroup() {
  static const uint64_t group = std::random_device()();
  return group;
}

}  // namespace trainfs::tfs
