#include "pack/workers.h"

#include <spdlog/fmt/fmt.h>

#include "admin/output/progress.h"
#include "admin/output/sizes.h"

namespace trainfs::tfs::pack {

void Workers::fail(int code, const std::string& message) {
  constexpr uint64_t kPrintedMax = 100;
  const MutexLock lock(terminal_);
  if (failures_++ == 0) code_ = code;
  if (failures_ <= kPrintedMax) warn_(message);
  if (failures_ == kPrintedMax) warn_("further failures are only counted");
}

void Workers::attempt(const std::function<void()>& step) {
  try {
    step();
  } catch (const Failure& failure) {
    fail(failure.code, failure.what());
  } catch (const std::bad_alloc&) {
    fail(ENOMEM, "out of memory; use fewer threads");
  }
}

void Workers::run(const char* activity, size_t count, uint64_t totalBytes,
                  const std::function<void(size_t)>& task) {
  std::atomic<size_t> done{0};
  doneBytes_ = 0;
  WorkerPool pool(threads_);
  for (size_t number = 0; number < count; ++number)
    pool.post(nullptr, [&, number] {
      attempt([&] { task(number); });
      ++done;
    });
  watch(pool, [&] {
    std::string line = fmt::format("{}: {} of {}", activity, done.load(), count);
    if (totalBytes != 0)
      line += fmt::format(", {} of {} ({}%)", formatBytes(doneBytes_), formatBytes(totalBytes),
                          doneBytes_ * 100 / totalBytes);
    return line;
  });
}

void Workers::watch(WorkerPool& pool, const std::function<std::string()>& progress) {
  while (!pool.waitFor(std::chrono::milliseconds(250))) {
    const MutexLock lock(terminal_);
    if (!quiet_) showProgress(progress());
  }
  hideProgress();
}

}  // namespace trainfs::tfs::pack
