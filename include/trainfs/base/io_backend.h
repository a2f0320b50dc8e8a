// Selects what carries out the operations of a Ring: io_uring, or epoll with a pool of threads.
// Whether io_uring is allowed is a property of the process (seccomp filter, capabilities, limits),
// so this state is kept per process. All functions are thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace trainfs {

enum class IoBackend : uint8_t {
  kAuto,  // io_uring if this process can use it, otherwise epoll
  kEpoll,
};

// The values of the options io_backend and --io-backend: "auto" and "epoll".
std::optional<IoBackend> parseIoBackend(std::string_view name);

// The back end of rings that do not name one. main() sets it before it creates the first ring.
void setDefaultIoBackend(IoBackend backend);
IoBackend defaultIoBackend();

// Records that a ring uses epoll. Only the first reason is stored and logged.
void recordEpollBackend(const std::string& reason);

// Why rings of this process use epoll. Empty if all rings so far use io_uring.
std::string whyEpollBackend();

// Tries to set up a small io_uring. Returns why that fails, or an empty string.
std::string whyNoIoUring();

}  // namespace trainfs
