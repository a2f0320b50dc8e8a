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
  for (IoBackend backend : {IoBackend::kAuto, IoBackend::kEpoll})
    if (name == ioBackendName(backend)) return backend;
  return std::nullopt;
}

std::string_view ioBackendName(IoBackend backend) {
  return backend == IoBackend::kEpoll ? "epoll" : "auto";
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
