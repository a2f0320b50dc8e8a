// Preloaded into a process (LD_PRELOAD): its wall clock is ahead by the nanoseconds that stand, as
// an int64_t, in the file that TRAINFS_STEPPED_CLOCK names, now and whenever they change. Clocks
// that cannot be set stay right, and so do the kernel's times of files.
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include <atomic>
#include <cstdint>
#include <cstdlib>

namespace {

constexpr int64_t kSecond = 1'000'000'000;

const std::atomic<int64_t>* ahead = nullptr;

// An allocator can read the clock before this library's constructor runs, and dlsym can allocate.
int readKernelClock(clockid_t clock, timespec* time) {
  return static_cast<int>(syscall(SYS_clock_gettime, clock, time));
}
int (*right)(clockid_t, timespec*) = readKernelClock;

__attribute__((constructor)) void findFile() {
  right = reinterpret_cast<decltype(right)>(dlsym(RTLD_NEXT, "clock_gettime"));
  const char* path = std::getenv("TRAINFS_STEPPED_CLOCK");
  int fd = path == nullptr ? -1 : open(path, O_RDONLY | O_CLOEXEC);
  if (fd < 0) std::abort();
  void* place = mmap(nullptr, sizeof(*ahead), PROT_READ, MAP_SHARED, fd, 0);
  if (place == MAP_FAILED) std::abort();
  close(fd);
  ahead = static_cast<const std::atomic<int64_t>*>(place);
}

}  // namespace

extern "C" {

int clock_gettime(clockid_t clock, timespec* time) noexcept {
  int result = right(clock, time);
  bool steps = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
  if (result != 0 || !steps || ahead == nullptr) return result;
  int64_t now = time->tv_sec * kSecond + time->tv_nsec + ahead->load(std::memory_order_relaxed);
  *time = {.tv_sec = now / kSecond, .tv_nsec = now % kSecond};
  return 0;
}

int gettimeofday(timeval* time, void*) noexcept {
  timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  *time = {.tv_sec = now.tv_sec, .tv_usec = now.tv_nsec / 1000};
  return 0;
}

time_t time(time_t* time) noexcept {
  timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (time != nullptr) *time = now.tv_sec;
  return now.tv_sec;
}
}
