#include "trainfs/base/logging.h"

#include <fcntl.h>
#include <pthread.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/dist_sink.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <memory>
#include <utility>

#include "base/escape.h"
#include "base/log_format.h"
#include "trainfs/base/values.h"

namespace trainfs {

namespace {

constexpr std::pair<const char*, spdlog::level::level_enum> kLevels[] = {
    {"trace", spdlog::level::trace}, {"debug", spdlog::level::debug},
    {"info", spdlog::level::info},   {"warning", spdlog::level::warn},
    {"error", spdlog::level::err},   {"off", spdlog::level::off},
    {"warn", spdlog::level::warn},
};

// "<4>": what the journal takes for a line's priority (sd-daemon(3)).
class Priority final : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg& message, const std::tm&,
              spdlog::memory_buf_t& line) override {
    static constexpr const char* kOfLevel[] = {"<7>", "<7>", "<6>", "<4>", "<3>", "<2>"};
    const char* priority = kOfLevel[std::min<size_t>(message.level, std::size(kOfLevel) - 1)];
    line.append(priority, priority + std::strlen(priority));
  }
  std::unique_ptr<custom_flag_formatter> clone() const override {
    return std::make_unique<Priority>();
  }
};

std::string threadName() {
  char name[16] = "";
  pthread_getname_np(pthread_self(), name, sizeof name);
  return name;
}

// "MDT0001: ", or nothing on the main thread.
class ThreadName final : public spdlog::custom_flag_formatter {
 public:
  explicit ThreadName(std::string mainThread) : mainThread_(std::move(mainThread)) {}
  void format(const spdlog::details::log_msg&, const std::tm&,
              spdlog::memory_buf_t& line) override {
    auto name = threadName();
    if (name == mainThread_) return;
    name += ": ";
    line.append(name.data(), name.data() + name.size());
  }
  std::unique_ptr<custom_flag_formatter> clone() const override {
    return std::make_unique<ThreadName>(mainThread_);
  }

 private:
  const std::string mainThread_;
};

// Messages quote names that users chose. These must not start a new line or control a terminal.
class EscapedMessage final : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg& message, const std::tm&,
              spdlog::memory_buf_t& line) override {
    const std::string_view text(message.payload.data(), message.payload.size());
    const size_t safe = safePrefixBytes(text);
    line.append(text.data(), text.data() + safe);
    if (safe == text.size()) return;
    const auto rest = escapeText(text.substr(safe));
    line.append(rest.data(), rest.data() + rest.size());
  }
  std::unique_ptr<custom_flag_formatter> clone() const override {
    return std::make_unique<EscapedMessage>();
  }
};

// systemd.exec(5): $JOURNAL_STREAM is device and inode of the stream, if it is still what we write
// to.
bool stderrIsJournal() {
  const char* stream = std::getenv("JOURNAL_STREAM");
  struct stat here;
  return stream != nullptr && fstat(STDERR_FILENO, &here) == 0 &&
         std::to_string(here.st_dev) + ":" + std::to_string(here.st_ino) == stream;
}

std::unique_ptr<spdlog::formatter> lineFormat(const std::string& message) {
  auto format = std::make_unique<spdlog::pattern_formatter>();
  format->add_flag<Priority>('*').add_flag<ThreadName>('&', threadName());
  format->add_flag<EscapedMessage>('v');
  // The journal knows time, program and process by itself.
  format->set_pattern((stderrIsJournal() ? "%*%l: " : "%Y-%m-%dT%H:%M:%S.%e%z %n[%t] %l: ") +
                      message);
  return format;
}

}  // namespace

std::unique_ptr<spdlog::formatter> bareMessageFormat() {
  auto format = std::make_unique<spdlog::pattern_formatter>(spdlog::pattern_time_type::local, "");
  format->add_flag<EscapedMessage>('v').set_pattern("%v");
  return format;
}

void redirectLog(spdlog::sink_ptr sink) {
  sink->set_formatter(bareMessageFormat());
  dynamic_cast<spdlog::sinks::dist_sink_mt&>(*spdlog::default_logger_raw()->sinks().front())
      .set_sinks({std::move(sink)});
}

bool isLogLevel(const std::string& level) {
  for (auto& [name, value] : kLevels)
    if (lowerCase(level) == name) return true;
  return false;
}

bool startLogging(const std::string& program, const std::string& level) {
  if (!isLogLevel(level)) return false;
  // Written line by line without a buffer: the last line before a crash is the one that is
  // wanted.
  auto sinks = std::make_shared<spdlog::sinks::dist_sink_mt>();
  sinks->add_sink(std::make_shared<spdlog::sinks::stderr_sink_mt>());
  auto logger = std::make_shared<spdlog::logger>(program, std::move(sinks));
  logger->set_formatter(lineFormat("%v"));
  spdlog::set_default_logger(std::move(logger));
  return setLogLevel(level);
}

bool setLogLevel(const std::string& level) {
  for (auto& [name, value] : kLevels) {
    if (lowerCase(level) != name) continue;
    spdlog::default_logger_raw()->set_level(value);
    return true;
  }
  return false;
}

void showThreadNames() {
  spdlog::default_logger_raw()->set_formatter(lineFormat("%&%v"));
}

void toggleDebug(const std::string& level) {
  bool back = spdlog::default_logger_raw()->level() == spdlog::level::debug;
  setLogLevel("debug");  // for the line that follows
  spdlog::info("log level changed to {}", back ? level : "debug");
  if (back) setLogLevel(level);
}

std::string logTo(const std::string& path) {
  int file = open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
  if (file < 0) return "log file " + path + ": " + std::strerror(errno);
  bool moved = dup2(file, STDERR_FILENO) >= 0;
  close(file);
  return moved ? "" : "log file " + path + ": " + std::strerror(errno);
}

}  // namespace trainfs
