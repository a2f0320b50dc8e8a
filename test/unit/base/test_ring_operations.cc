// Both back ends of a Ring give the same results for the operations that client and OSS use.
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <catch2/catch_test_macros.hpp>
#include <cerrno>
#include <chrono>
#include <deque>
#include <filesystem>
#include <iterator>
#include <optional>
#include <string>
#include <vector>

#include "base/io/ring_backend.h"
#include "lib/cpp/temp_dir.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/base/ring.h"
#include "unit/base/ring_fixture.h"

namespace trainfs::ring_operations_test {

// A ring, and the results of the operations that a test starts on it.
class RingProbe {
 public:
  struct Operation final : Completion {
    std::optional<int> result;
    void completed(int value) override { result = value; }
  };

  explicit RingProbe(IoBackend backend = test::eachIoBackend()) : ring_(8, 0, backend) {}

  // Submits `prepare(sqe, arguments...)`.
  template <typename Prepare, typename... Arguments>
  Operation& start(Prepare prepare, Arguments... arguments) {
    io_uring_sqe* sqe = ring_.take();
    prepare(sqe, arguments...);
    Ring::attach(sqe, &operations_.emplace_back());
    ring_.run({});
    return operations_.back();
  }

  int finish(const Operation& operation) {
    const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(60);
    while (!operation.result && std::chrono::steady_clock::now() < end)
      ring_.run(std::chrono::milliseconds(100));
    REQUIRE(operation.result);
    return operation.result.value_or(0);
  }

  template <typename Prepare, typename... Arguments>
  int call(Prepare prepare, Arguments... arguments) {
    return finish(start(prepare, arguments...));
  }

  int cancel(Operation& operation) {
    return call(io_uring_prep_cancel, static_cast<Completion*>(&operation), 0);
  }

 private:
  std::deque<Operation> operations_;
  Ring ring_;
};

// Blocking sockets, as the client has them.
struct BlockingPair {
  BlockingPair() {
    std::array<int, 2> ends{};
    REQUIRE(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) == 0);
    near = Descriptor(ends[0]);
    far = Descriptor(ends[1]);
  }
  Descriptor near, far;
};

// Bound to a free port of the loopback address, or to a free abstract Unix address.
struct BoundSocket {
  explicit BoundSocket(sa_family_t family) : fd(socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    storage.ss_family = family;
    if (family == AF_INET)
      reinterpret_cast<sockaddr_in*>(&storage)->sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    REQUIRE(bind(*fd, address(), family == AF_INET ? sizeof(sockaddr_in) : sizeof family) == 0);
    REQUIRE(getsockname(*fd, address(), &bytes) == 0);
  }
  sockaddr* address() { return reinterpret_cast<sockaddr*>(&storage); }

  Descriptor fd;
  sockaddr_storage storage{};
  socklen_t bytes = sizeof storage;
};

size_t threadsOfProcess() {
  return static_cast<size_t>(std::distance(std::filesystem::directory_iterator("/proc/self/task"),
                                           std::filesystem::directory_iterator()));
}

TEST_CASE("a receive waits for data, and a shutdown ends it", "[ring]") {
  RingProbe probe;
  const BlockingPair pair;
  std::array<char, 16> buffer{};
  auto& first = probe.start(io_uring_prep_recv, *pair.near, buffer.data(), buffer.size(), 0);
  CHECK_FALSE(first.result);
  CHECK(probe.call(io_uring_prep_send, *pair.far, "abc", 3, 0) == 3);
  CHECK(probe.finish(first) == 3);

  auto& second = probe.start(io_uring_prep_recv, *pair.near, buffer.data(), buffer.size(), 0);
  shutdown(*pair.near, SHUT_RDWR);
  CHECK(probe.finish(second) == 0);
  CHECK(probe.call(io_uring_prep_send, *pair.near, "abc", 3, MSG_NOSIGNAL) == -EPIPE);
}

TEST_CASE("MSG_WAITALL moves more than a socket buffer in both directions at once", "[ring]") {
  constexpr size_t kBytes = 3'000'001, kSplit = 700'003;
  RingProbe probe;
  const BlockingPair pair;
  std::string sent(kBytes, '\0'), there(kBytes, '\0'), back(kBytes, '\0');
  for (size_t i = 0; i < kBytes; ++i) sent[i] = static_cast<char>(i % 251);
  std::array<iovec, 3> from{
      {{sent.data(), kSplit}, {nullptr, 0}, {&sent[kSplit], kBytes - kSplit}}};
  std::array<iovec, 2> into{{{there.data(), 5}, {&there[5], kBytes - 5}}};
  msghdr out{}, in{};
  out.msg_iov = from.data();
  out.msg_iovlen = from.size();
  in.msg_iov = into.data();
  in.msg_iovlen = into.size();
  const std::array operations = {
      &probe.start(io_uring_prep_sendmsg, *pair.near, &out, MSG_WAITALL),
      &probe.start(io_uring_prep_recv, *pair.near, back.data(), kBytes, MSG_WAITALL),
      &probe.start(io_uring_prep_recvmsg, *pair.far, &in, MSG_WAITALL),
      &probe.start(io_uring_prep_send, *pair.far, sent.data(), kBytes, MSG_WAITALL)};
  for (auto* operation : operations) CHECK(probe.finish(*operation) == static_cast<int>(kBytes));
  CHECK((there == sent));
  CHECK((back == sent));
}

TEST_CASE("the end of the stream makes a MSG_WAITALL receive short", "[ring]") {
  RingProbe probe;
  BlockingPair pair;
  std::array<char, 16> buffer{};
  REQUIRE(write(*pair.far, "abc", 3) == 3);
  auto& receive =
      probe.start(io_uring_prep_recv, *pair.near, buffer.data(), buffer.size(), MSG_WAITALL);
  pair.far = Descriptor();
  CHECK(probe.finish(receive) == 3);
}

TEST_CASE("a descriptor number can be reused for another socket", "[ring]") {
  RingProbe probe;
  for (int round = 0; round < 3; ++round) {
    const BlockingPair pair;
    char byte = 0;
    auto& cancelled = probe.start(io_uring_prep_poll_add, *pair.far, POLLIN);
    CHECK(probe.cancel(cancelled) == 0);
    CHECK(probe.finish(cancelled) == -ECANCELED);
    auto& receive = probe.start(io_uring_prep_recv, *pair.near, &byte, 1, 0);
    REQUIRE(write(*pair.far, "x", 1) == 1);
    CHECK(probe.finish(receive) == 1);
  }
}

TEST_CASE("a poll reports its event, or that the peer has stopped sending", "[ring]") {
  RingProbe probe;
  const BlockingPair pair;
  CHECK((probe.call(io_uring_prep_poll_add, *pair.near, POLLOUT) & POLLOUT) != 0);
  const std::string filler(65536, 'x');
  while (send(*pair.near, filler.data(), filler.size(), MSG_DONTWAIT) > 0) {
  }
  auto& writable = probe.start(io_uring_prep_poll_add, *pair.near, POLLOUT);
  CHECK_FALSE(writable.result);
  shutdown(*pair.near, SHUT_RDWR);
  CHECK((probe.finish(writable) & POLLRDHUP) != 0);
}

TEST_CASE("connections are made and accepted, and a shutdown ends an accept", "[ring]") {
  RingProbe probe;
  for (const sa_family_t family : std::array<sa_family_t, 2>{AF_INET, AF_UNIX}) {
    BoundSocket listener(family);
    const Descriptor refused(socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    CHECK(probe.call(io_uring_prep_connect, *refused, listener.address(), listener.bytes) ==
          -ECONNREFUSED);
    REQUIRE(listen(*listener.fd, 1) == 0);
    auto& first = probe.start(io_uring_prep_accept, *listener.fd, nullptr, nullptr, SOCK_CLOEXEC);
    const Descriptor client(socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    CHECK(probe.call(io_uring_prep_connect, *client, listener.address(), listener.bytes) == 0);
    CHECK((fcntl(*client, F_GETFL) & O_NONBLOCK) == 0);
    const Descriptor accepted(probe.finish(first));
    CHECK(fcntl(*accepted, F_GETFD) == FD_CLOEXEC);

    auto& second = probe.start(io_uring_prep_accept, *listener.fd, nullptr, nullptr, 0);
    shutdown(*listener.fd, SHUT_RDWR);
    CHECK(probe.finish(second) == -EINVAL);
  }
}

TEST_CASE("receives and timeouts can be cancelled once", "[ring]") {
  RingProbe probe;
  const BlockingPair pair;
  char byte = 0;
  __kernel_timespec hour{.tv_sec = 3600, .tv_nsec = 0};
  for (auto* operation : {&probe.start(io_uring_prep_recv, *pair.near, &byte, 1, 0),
                          &probe.start(io_uring_prep_timeout, &hour, 0, 0)}) {
    CHECK(probe.cancel(*operation) == 0);
    CHECK(probe.finish(*operation) == -ECANCELED);
    CHECK(probe.cancel(*operation) == -ENOENT);
  }
}

TEST_CASE("a file is created, written, punched, flushed, read and removed", "[ring]") {
  RingProbe probe;
  const test::TempDir dir;
  const std::string path = std::string(dir.path()) + "/file";
  const int flags = O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC;
  const Descriptor file(probe.call(io_uring_prep_openat, AT_FDCWD, path.c_str(), flags, 0600));
  CHECK(probe.call(io_uring_prep_openat, AT_FDCWD, path.c_str(), flags, 0600) == -EEXIST);
  CHECK(probe.call(io_uring_prep_write, *file, "abcdef", 6, 2) == 6);
  CHECK(probe.call(io_uring_prep_fallocate, *file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 3,
                   2) == 0);
  CHECK(probe.call(io_uring_prep_fsync, *file, IORING_FSYNC_DATASYNC) == 0);
  posix_fadvise(*file, 0, 0, POSIX_FADV_DONTNEED);  // The first read goes to the disk.
  for (int round = 0; round < 2; ++round) {
    std::string content(16, '-');
    CHECK(probe.call(io_uring_prep_read, *file, content.data(), 16, 1) == 7);
    CHECK(content.substr(0, 7) == std::string("\0a\0\0def", 7));
  }
  CHECK(probe.call(io_uring_prep_unlinkat, AT_FDCWD, path.c_str(), 0) == 0);
  CHECK(probe.call(io_uring_prep_unlinkat, AT_FDCWD, path.c_str(), 0) == -ENOENT);
}

TEST_CASE("blocked file operations use a bounded pool and do not stop the epoll loop", "[ring]") {
  const test::TempDir dir;
  const std::string fifo = std::string(dir.path()) + "/fifo";
  REQUIRE(mkfifo(fifo.c_str(), 0600) == 0);
  RingProbe probe(IoBackend::kEpoll);
  const size_t threadsBefore = threadsOfProcess();
  std::vector<RingProbe::Operation*> opens;  // Each blocks until the FIFO has a writer.
  opens.reserve(3 * kDiskThreadsMax);
  for (size_t i = 0; i < 3 * kDiskThreadsMax; ++i)
    opens.push_back(&probe.start(io_uring_prep_openat, AT_FDCWD, fifo.c_str(), O_RDONLY, 0));
  CHECK(threadsOfProcess() <= threadsBefore + kDiskThreadsMax);

  __kernel_timespec moment{.tv_sec = 0, .tv_nsec = 1'000'000};
  CHECK(probe.call(io_uring_prep_timeout, &moment, 0, 0) == -ETIME);
  CHECK(probe.call(io_uring_prep_fsync, -1, 0) == -EBADF);
  CHECK(probe.cancel(*opens.back()) == 0);
  CHECK(probe.finish(*opens.back()) == -ECANCELED);
  opens.pop_back();

  const Descriptor writer(open(fifo.c_str(), O_RDWR | O_CLOEXEC));
  for (auto* operation : opens) CHECK(*Descriptor(probe.finish(*operation)) >= 0);
}

TEST_CASE("the epoll back end rejects what it does not implement", "[ring]") {
  RingProbe probe(IoBackend::kEpoll);
  CHECK(probe.call(io_uring_prep_close, -1) == -EINVAL);
  CHECK(probe.call([](io_uring_sqe* sqe) {
    io_uring_prep_nop(sqe);
    sqe->flags |= IOSQE_IO_LINK;
  }) == -EINVAL);
}

}  // namespace trainfs::ring_operations_test
