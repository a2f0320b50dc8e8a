// delay_link MICROSECONDS A B: creates the TUN devices A and B, and delivers each packet of one to
// the other after that delay. Unlike netem, it needs no kernel module. tools/bench builds it, and
// it ends with its parent.
#include <err.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <vector>

namespace {

constexpr size_t kPacketsMax = 256, kPacketBytesMax = 65600, kBurstPackets = 16;
constexpr int64_t kSecondNs = 1'000'000'000;

int64_t nowNs() {
  timespec time{};
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (time.tv_sec * kSecondNs) + time.tv_nsec;
}

int openTun(const char* name) {
  ifreq request{};
  // The virtio header travels with each packet, so neither side computes TCP checksums.
  request.ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR;
  std::strncpy(request.ifr_name, name, IFNAMSIZ - 1);
  const int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (fd < 0 || ioctl(fd, TUNSETIFF, &request) != 0 || ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM) != 0)
    err(1, "%s", name);
  return fd;
}

// The packets in flight in both directions, oldest first.
class DelayQueue {
 public:
  explicit DelayQueue(int64_t delayNs) : delayNs_(delayNs) {}

  bool isEmpty() const { return head_ == tail_; }
  bool isFull() const { return tail_ - head_ == kPacketsMax; }
  timespec untilNext() const {
    const int64_t ns = std::max<int64_t>(0, packets_[head_ % kPacketsMax].dueNs - nowNs());
    return {.tv_sec = ns / kSecondNs, .tv_nsec = ns % kSecondNs};
  }

  void receive(int from, int to) {
    for (size_t count = 0; count < kBurstPackets && !isFull(); ++count, ++tail_) {
      Packet& packet = packets_[tail_ % kPacketsMax];
      const ssize_t size = read(from, packet.bytes.data(), packet.bytes.size());
      if (size <= 0) return;
      packet.size = static_cast<size_t>(size);
      packet.dueNs = nowNs() + delayNs_;
      packet.to = to;
    }
  }

  void deliver() {
    for (; !isEmpty() && packets_[head_ % kPacketsMax].dueNs <= nowNs(); ++head_) {
      const Packet& packet = packets_[head_ % kPacketsMax];
      // A device that is down drops the packet.
      [[maybe_unused]] const ssize_t sent = write(packet.to, packet.bytes.data(), packet.size);
    }
    if (isEmpty()) head_ = tail_ = 0;  // The first slots are still in the CPU's cache.
  }

 private:
  struct Packet {
    int64_t dueNs = 0;
    int to = -1;
    size_t size = 0;
    std::array<char, kPacketBytesMax> bytes{};
  };

  int64_t delayNs_;
  std::vector<Packet> packets_ = std::vector<Packet>(kPacketsMax);
  size_t head_ = 0, tail_ = 0;
};

}  // namespace

int main(int argc, char** argv) {
  if (argc != 4) errx(2, "usage: delay_link MICROSECONDS A B");
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  prctl(PR_SET_TIMERSLACK, 1);
  DelayQueue queue(std::strtoll(argv[1], nullptr, 10) * 1000);
  std::array ends = {pollfd{.fd = openTun(argv[2]), .events = POLLIN, .revents = 0},
                     pollfd{.fd = openTun(argv[3]), .events = POLLIN, .revents = 0}};
  for (;;) {
    queue.deliver();
    const timespec timeout = queue.untilNext();
    ppoll(ends.data(), queue.isFull() ? 0 : ends.size(), queue.isEmpty() ? nullptr : &timeout,
          nullptr);
    if (((ends[0].revents | ends[1].revents) & POLLERR) != 0) usleep(1000);  // A device is down.
    queue.receive(ends[0].fd, ends[1].fd);
    queue.receive(ends[1].fd, ends[0].fd);
  }
}
