#include "trainfs/base/io_backend.h"

#include <spdlog/spdlog.h>

#include <atomic>
#include <mutex>

namespace trainfs {

namespace {

struct IoBackendState {
  std::atomic<IoBackend> byDefault{IoBackend::kAuto};
  std::mutex mutex;  // guards whyEpoll
  std::string whyEpoll;
};

IoBackendState& ioBackendState() {
  static IoBackendState state;
  return state;
}

}  // namespace

std::optional<IoBackend> parseIoBackend(std::string_view name) {
  if (name == "auto") return IoBackend::kAuto;
  if (name == "epoll") return IoBackend::kEpoll;
  return std::nullopt;
}

void setDefaultIoBackend(IoBackend backend) {
  ioBackendState().byDefault = backend;
}

IoBackend defaultIoBackend() {
  return ioBackendState().byDefault;
}

void recordEpollBackend(const std::string& reason) {
  IoBackendState& state = ioBackendState();
  const std::lock_guard lock(state.mutex);
  if (!state.whyEpoll.empty()) return;
  state.whyEpoll = reason;
  spdlog::info("using epoll and threads instead of io_uring: {}", reason);
}

std::string whyEpollBackend() {
  IoBackendState& state = ioBackendState();
  const std::lock_guard lock(state.mutex);
  return state.whyEpoll;
}

}  // namespace trainfs
