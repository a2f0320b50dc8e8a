// Passes the client's log to the host's handler, or discards it.
#include <fcntl.h>
#include <fmt/chrono.h>
#include <spdlog/details/null_mutex.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/spdlog.h>
#include <syslog.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>

#include "base/escape.h"
#include "trainfs.h"

namespace {

// By spdlog's levels, from trace to critical.
constexpr std::array kPriorities{LOG_DEBUG + 1, LOG_DEBUG, LOG_INFO,
                                 LOG_WARNING,   LOG_ERR,   LOG_CRIT};

std::atomic<void (*)(int, const char*)> hostHandler{nullptr};

// It has no lock, which a child process could inherit in the locked state.
class HandlerSink final : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
  void sink_it_(const spdlog::details::log_msg& message) override {
    const auto handler = hostHandler.load();
    if (handler == nullptr) return;
    const auto text = trainfs::escapeText({message.payload.data(), message.payload.size()});
    handler(kPriorities.at(message.level), text.c_str());
  }
  void flush_() override {}
};

std::atomic<int> logDescriptor{-1};

void appendToLogFile(int priority, const char* message) {
  const auto level = std::ranges::find(kPriorities, priority) - kPriorities.begin();
  const auto name = spdlog::level::to_string_view(static_cast<spdlog::level::level_enum>(level));
  const auto line = fmt::format("{:%FT%TZ} libtrainfs[{}] {}: {}\n",
                                fmt::gmtime(std::time(nullptr)), getpid(), name, message);
  [[maybe_unused]] const auto written = write(logDescriptor, line.data(), line.size());
}

[[gnu::constructor]] void installHandlerSink() {
  auto logger = std::make_shared<spdlog::logger>("trainfs", std::make_shared<HandlerSink>());
  logger->set_level(spdlog::level::off);
  logger->set_error_handler([](const std::string&) {});
  spdlog::set_default_logger(std::move(logger));
}

}  // namespace

void trainfs_set_log_handler(void (*handler)(int level, const char* message), int level) {
  const auto unwanted = std::ranges::count_if(kPriorities, [=](int each) { return each > level; });
  hostHandler = handler;
  spdlog::default_logger_raw()->set_level(
      handler == nullptr ? spdlog::level::off : static_cast<spdlog::level::level_enum>(unwanted));
}

int trainfs_set_log_file(const char* path, int level) {
  if (path == nullptr) return -EFAULT;
  const int opened = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0666);
  if (opened < 0) return -errno;
  // The number stays the same, because other threads may be writing.
  if (int earlier = -1; !logDescriptor.compare_exchange_strong(earlier, opened)) {
    dup3(opened, earlier, O_CLOEXEC);
    close(opened);
  }
  trainfs_set_log_handler(appendToLogFile, level);
  return 0;
}
