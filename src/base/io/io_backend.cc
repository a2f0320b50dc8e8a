#include "trainfs/base/io_backend.h"

#include <spdlog/spdlog.h>

#include <atomic>
#include <mutex>

namespace trainfs {

namespace {

std::atomic<IoBackend> backendByDefault{IoBackend::kAuto};
std::mutex epollReasonMutex;
std::string epollReason;

}  // namespace

std::optional<IoBackend> parseIoBackend(std::string_view name) {
  if (name == "auto") return IoBackend::kAuto;
  if (name == "epoll") return IoBackend::kEpoll;
  return std::nullopt;
}

void setDefaultIoBackend(IoBackend backend) {
  backendByDefault = backend;
}

IoBackend defaultIoBackend() {
  return backendByDefault;
}

void recordEpollBackend(const std::string& reason) {
  const std::lock_guard lock(epollReasonMutex);
  if (!epollReason.empty()) return;
  epollReason = reason;
  spdlog::info("using epoll and threads instead of io_uring: {}", reason);
}

std::string whyEpollBackend() {
  const std::lock_guard lock(epollReasonMutex);
  return epollReason;
}

}  // namespace trainfs
