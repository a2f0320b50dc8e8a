#include "client_sim/node/seams.h"

#include <pthread.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <random>

#include "client/base/alarms.h"
#include "client_sim/cluster/ost_client.h"

namespace trainfs::client_sim {
namespace {

struct AnnouncedClient {
  std::span<const std::byte> memory;
  MountFacts* mount;
  Host* process;
};
std::vector<AnnouncedClient> announcedClients;

}  // namespace

void announceClient(std::span<const std::byte> memory, MountFacts& mount, Host& process) {
  announcedClients.push_back({memory, &mount, &process});
}

}  // namespace trainfs::client_sim

namespace trainfs::client {

std::unique_ptr<DataClient> DataClient::create(const DataClientOptions&) {
  const auto& newest = client_sim::announcedClients.back();
  return makeOstClient(*newest.mount, *newest.process);
}

// The activity meter's alarms are outside the Client, and never run: it reads the real /proc.
void Alarms::after(Clock::duration delay, std::function<void()> function) {
  const auto* address = reinterpret_cast<const std::byte*>(this);
  for (const auto& [memory, mount, process] : client_sim::announcedClients)
    if (address >= memory.data() && address <= &memory.back())
      return client_sim::after(delay, *process, std::move(function));
}

void Alarms::stepWithin(Clock::duration delay) {
  mutex_.assertHeld();
  const auto time = Clock::now() + delay;
  if (time >= stepAt_) return;
  stepAt_ = time;
  after(delay, [this, time] {
    mutex_.assertHeld();
    if (stepAt_ != time) return;
    stepAt_ = kNever;
    step_();
  });
}

}  // namespace trainfs::client

// NOLINTBEGIN(readability-identifier-naming): the names are those of the system's libraries
void std::random_device::_M_init(const std::string&) {}
void std::random_device::_M_fini() {}
std::random_device::result_type std::random_device::_M_getval() {
  return trainfs::client_sim::below(UINT32_MAX);
}

extern "C" int clock_gettime(clockid_t clock, timespec* result) noexcept {
  using namespace trainfs::client_sim;
  const bool isWall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
  const Duration time = isWall ? wallTime() : 1000s + now();
  *result = {time / 1s, (time % 1s).count()};
  return 0;
}

// The loop polls MdsInbox::hasWork(), so the inbox needs no system calls.
constexpr int kUnusedDescriptor = 1 << 30;
extern "C" int eventfd(unsigned, int) noexcept {
  return kUnusedDescriptor;
}
extern "C" ssize_t read(int descriptor, void* buffer, size_t bytes) {
  return descriptor == kUnusedDescriptor ? 0 : syscall(SYS_read, descriptor, buffer, bytes);
}
extern "C" ssize_t write(int descriptor, const void* buffer, size_t bytes) {
  return descriptor == kUnusedDescriptor ? 0 : syscall(SYS_write, descriptor, buffer, bytes);
}

// A timed wait lets the other events run, so it must be in a fiber.
extern "C" int pthread_cond_clockwait(pthread_cond_t*, pthread_mutex_t* mutex, clockid_t,
                                      const timespec*) {
  pthread_mutex_unlock(mutex);
  trainfs::client_sim::sleepFor(std::chrono::milliseconds(50));
  return pthread_mutex_lock(mutex);
}

extern "C" int pthread_create(pthread_t*, const pthread_attr_t*, void* (*)(void*), void*) noexcept {
  trainfs::client_sim::fail("the code under test starts a thread, so seeds would not repeat");
}
// NOLINTEND(readability-identifier-naming)
