#include "tfs/pack/workers.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <vector>

#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "tfs/cli/command.h"
#include "tfs/pack/files.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs::pack {

std::string parseThreads(const std::string& text, unsigned& threads) {
  constexpr ValueRange kRange{1, 256};
  const auto number = kRange.parse(text);
  if (!number) return "--threads must be " + kRange.describe() + ", not '" + text + "'";
  threads = *number;
  return {};
}

void Workers::fail(int code, const std::string& message) {
  constexpr uint64_t kPrintedMax = 100;
  const std::lock_guard lock(terminal_);
  if (failures_++ == 0) code_ = code;
  if (failures_ <= kPrintedMax) warning(command_, printable(message));
  if (failures_ == kPrintedMax) warning(command_, "further failures are only counted");
}

void Workers::run(const char* activity, size_t count, uint64_t totalBytes,
                  const std::function<void(size_t)>& task) {
  std::atomic<size_t> next{0}, done{0};
  doneBytes_ = 0;
  const auto work = [&] {
    for (size_t number = next++; number < count; number = next++, ++done) {
      try {
        task(number);
      } catch (const Failure& failure) {
        fail(failure.code, failure.what());
      } catch (const std::bad_alloc&) {
        fail(ENOMEM, "out of memory; use fewer threads");
      }
    }
  };
  std::vector<std::future<void>> threads(std::min<size_t>(threads_, count));
  for (auto& thread : threads) thread = std::async(std::launch::async, work);
  for (auto& thread : threads) {
    while (thread.wait_for(std::chrono::milliseconds(250)) != std::future_status::ready) {
      std::string line = fmt::format("{}: {} of {}", activity, done.load(), count);
      if (totalBytes != 0)
        line += fmt::format(", {} of {} ({}%)", formatBytes(doneBytes_), formatBytes(totalBytes),
                            doneBytes_ * 100 / totalBytes);
      const std::lock_guard lock(terminal_);
      if (!quiet_) showProgress(line);
    }
    thread.get();
  }
  hideProgress();
}

}  // namespace trainfs::tfs::pack
