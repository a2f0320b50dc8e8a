#include "library/base/process.h"

#include <pthread.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <ctime>
#include <thread>

namespace trainfs::library {
namespace {

constexpr time_t kForkDelaySecondsMax = 2;
// After the sockets are shut down, other threads may still copy what they have received.
constexpr std::chrono::seconds kBrokenGrace{1};
constexpr size_t kSocketsMax = 65536;

std::atomic<uint64_t> forksBehind{0};
std::atomic<bool> libraryBroken{false};
pthread_rwlock_t forkLock = PTHREAD_RWLOCK_INITIALIZER;
thread_local bool holdsForkLock = false;

// By descriptor. The inode number shows whether the descriptor has been closed and used again.
std::array<std::atomic<uint64_t>, kSocketsMax> socketInodes;
std::atomic<size_t> socketsEnd{0};

template <typename Visit>
void forEachSocket(const Visit& visit) {
  for (size_t descriptor = 0; descriptor < socketsEnd; ++descriptor) {
    const uint64_t inode = socketInodes[descriptor].exchange(0);
    struct stat status{};
    if (inode != 0 && fstat(descriptor, &status) == 0 && S_ISSOCK(status.st_mode) &&
        status.st_ino == inode)
      visit(descriptor);
  }
}

void beforeFork() {
  timespec deadline{};
  clock_gettime(CLOCK_REALTIME, &deadline);
  deadline.tv_sec += kForkDelaySecondsMax;
  holdsForkLock = pthread_rwlock_timedwrlock(&forkLock, &deadline) == 0;
}

void afterForkInParent() {
  if (holdsForkLock) pthread_rwlock_unlock(&forkLock);
}

void afterForkInChild() {
  pthread_rwlock_init(&forkLock, nullptr);
  ++forksBehind;
  forEachSocket([](int descriptor) { close(descriptor); });
}

[[gnu::constructor]] void watchForks() {
  pthread_atfork(beforeFork, afterForkInParent, afterForkInChild);
}

}  // namespace

uint64_t processNumber() {
  return forksBehind.load(std::memory_order_relaxed);
}

ForkDelay::ForkDelay() {
  pthread_rwlock_rdlock(&forkLock);
}

ForkDelay::~ForkDelay() {
  pthread_rwlock_unlock(&forkLock);
}

void noteSocket(int descriptor) {
  struct stat status{};
  if (static_cast<size_t>(descriptor) >= kSocketsMax || fstat(descriptor, &status) != 0) return;
  socketInodes[descriptor] = status.st_ino;
  const size_t end = descriptor + 1;
  for (size_t known = socketsEnd; known < end && !socketsEnd.compare_exchange_weak(known, end);) {
  }
}

bool isBroken() {
  return libraryBroken.load(std::memory_order_relaxed);
}

std::jmp_buf*& escapePoint() {
  thread_local std::jmp_buf* point = nullptr;
  return point;
}

void breakLibrary(const char* reason) {
  const bool isFirst = !libraryBroken.exchange(true);
  forEachSocket([](int descriptor) { shutdown(descriptor, SHUT_RDWR); });
  if (isFirst)
    spdlog::critical("internal error: {}; restart the process to use trainfs again", reason);
  std::this_thread::sleep_for(kBrokenGrace);
  if (escapePoint() != nullptr) std::longjmp(*escapePoint(), 1);
  for (;;) pause();
}

void leaveIfBroken() {
  if (isBroken()) breakLibrary("");
}

}  // namespace trainfs::library
