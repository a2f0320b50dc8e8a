#include "process/host_counters.h"

#include <pthread.h>
#include <spdlog/fmt/fmt.h>
#include <sys/resource.h>

#include <chrono>
#include <condition_variable>
#include <cstdlib>
#include <fstream>
#include <iterator>
#include <memory>
#include <mutex>
#include <sstream>
#include <thread>
#include <utility>
#include <vector>

#include "base/small_file.h"
#include "process/disk_monitor.h"
#include "process/network_counters.h"

namespace trainfs {
namespace {

using HostClock = std::chrono::steady_clock;

std::vector<uint64_t> numbersIn(const std::string& line) {
  std::istringstream words(line);
  return {std::istream_iterator<uint64_t>(words), {}};
}

template <typename Duration>
uint64_t countMicroseconds(Duration duration) {
  return std::chrono::duration_cast<std::chrono::microseconds>(duration).count();
}

void appendCpus(std::string& text) {
  const std::string line = firstLineOf("/proc/stat");
  const auto ticks = numbersIn(line.starts_with("cpu ") ? line.substr(4) : "");
  if (ticks.size() >= 8) {  // user nice system idle iowait irq softirq steal
    appendHostValue(text, "cpu.idle_ticks", ticks[3] + ticks[4]);
    appendHostValue(text, "cpu.busy_ticks",
                    ticks[0] + ticks[1] + ticks[2] + ticks[5] + ticks[6] + ticks[7]);
  }
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  appendHostValue(text, "process.cpu_us",
                  ((usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1'000'000) +
                      usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
}

void appendMemory(std::string& text) {
  std::ifstream memory("/proc/meminfo");
  std::string name, unit;
  for (uint64_t kib = 0; memory >> name >> kib >> unit;) {
    if (name == "MemTotal:") appendHostValue(text, "memory.total_bytes", kib * 1024);
    if (name != "MemAvailable:") continue;
    appendHostValue(text, "memory.available_bytes", kib * 1024);
    break;
  }
  const std::string pressure = firstLineOf("/proc/pressure/memory");
  if (const size_t at = pressure.find("total="); at != std::string::npos)
    appendHostValue(text, "memory.stalled_us", std::strtoull(&pressure[at + 6], nullptr, 10));
}

class HostSampler : public std::enable_shared_from_this<HostSampler> {
 public:
  std::string latest() {
    std::unique_lock lock(mutex_);
    askedAt_ = HostClock::now();
    if (!isRunning_) std::thread([self = shared_from_this()] { self->run(); }).detach();
    isRunning_ = true;
    // Later callers do not wait again, even if the first reading is stuck.
    if (text_.empty() && !std::exchange(hasWaited_, true))
      sampled_.wait_for(lock, kFirstWait, [this] { return !text_.empty(); });
    return text_;
  }

 private:
  static constexpr std::chrono::milliseconds kTick{20}, kLateness{10}, kFirstWait{50};
  static constexpr std::chrono::milliseconds kSampleEvery{250}, kLinger{60'000};

  void run() {
    pthread_setname_np(pthread_self(), "host-counters");
    for (;;) {
      std::string text = readHostCounters();
      appendHostValue(text, "process.stalled_us", countMicroseconds(stalled_));
      if (!publish(std::move(text))) return;
      // A process that is stopped, swapped out or denied a CPU oversleeps.
      for (const auto end = HostClock::now() + kSampleEvery; HostClock::now() < end;) {
        const auto due = HostClock::now() + kTick;
        std::this_thread::sleep_until(due);
        if (const auto late = HostClock::now() - due; late > kLateness) stalled_ += late;
      }
    }
  }

  // False: there has been no caller for a while.
  bool publish(std::string text) {
    const std::lock_guard lock(mutex_);
    isRunning_ = hasWaited_ = HostClock::now() - askedAt_ < kLinger;
    text_ = isRunning_ ? std::move(text) : "";
    sampled_.notify_all();
    return isRunning_;
  }

  std::mutex mutex_;
  std::condition_variable sampled_;
  std::string text_;
  HostClock::time_point askedAt_;
  bool isRunning_ = false, hasWaited_ = false;
  HostClock::duration stalled_{};  // of the sampling thread
};

}  // namespace

void appendHostValue(std::string& text, std::string_view name, uint64_t value) {
  fmt::format_to(std::back_inserter(text), "host {} {}\n", name, value);
}

std::string readHostCounters() {
  std::string text;
  appendHostValue(text, "uptime_us", countMicroseconds(HostClock::now().time_since_epoch()));
  appendCpus(text);
  appendMemory(text);
  for (const auto& each : busiestInterfaces()) {
    const auto add = [&](const char* name, uint64_t value) {
      appendHostValue(text, fmt::format("net.{}.{}", name, each.name), value);
    };
    add("rx_bytes", each.receivedBytes);
    add("tx_bytes", each.sentBytes);
    if (each.bitsPerSecond != 0) add("speed_bits", each.bitsPerSecond);
    if (each.overlimits != 0) add("overlimits", each.overlimits);
    if (each.backlogBytes != 0) add("backlog_bytes", each.backlogBytes);
  }
  return text;
}

std::string recentHostCounters() {
  static const auto sampler = std::make_shared<HostSampler>();
  std::string text = sampler->latest();
  appendHostValue(text, "clock_ms",
                  countMicroseconds(std::chrono::system_clock::now().time_since_epoch()) / 1000);
  return text;
}

// Documentation/block/stat.rst in Linux names the fields.
std::string readDiskCounters(const std::string& directory) {
  const auto fields = numbersIn(firstLineOf(deviceStatisticsPath(directory)));
  if (fields.size() < 11) return {};
  std::string text;
  appendHostValue(text, "disk.uptime_us", countMicroseconds(HostClock::now().time_since_epoch()));
  appendHostValue(text, "disk.requests", fields[0] + fields[4]);
  appendHostValue(text, "disk.bytes", (fields[2] + fields[6]) * 512);
  appendHostValue(text, "disk.wait_ms", fields[3] + fields[7]);
  appendHostValue(text, "disk.busy_ms", fields[9]);
  return text;
}

}  // namespace trainfs
