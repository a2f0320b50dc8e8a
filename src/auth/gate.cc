#include "auth/gate.h"

#include <poll.h>
#include <pthread.h>
#include <spdlog/spdlog.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <ctime>
#include <map>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "auth/audit.h"
#include "auth/gate_shares.h"

namespace trainfs::auth {
namespace {

using GateClock = std::chrono::steady_clock;

// The header of a handshake record up to its length, and the message type that follows that.
constexpr std::string_view kHelloRecordStart = "\x16\x03\x01";
constexpr char kClientHelloType = 1;
// The fatal TLS alert internal_error. A close without it would look like a server without a key.
constexpr std::string_view kBusyAlert{"\x15\x03\x03\x00\x02\x02\x50", 7};
constexpr std::chrono::milliseconds kGateTick{50};
// A close with unread bytes resets the connection, which can destroy the refusal on its way. So the
// peer gets this long to close first.
constexpr std::chrono::seconds kLingerTime{1};
constexpr size_t kLingerBytesMax = 64 * kKiB;
constexpr size_t kArrivalsMax = 1024;  // that the thread has not seen yet
constexpr uint64_t kWakeUpEvent = 0;

struct Entrant {
  enum class Phase : uint8_t { kSilent, kTls, kLingering };

  Descriptor socket;
  std::string host;
  GateShares::Peer peer;
  Gate::Admitted admitted;
  GateClock::time_point arrival = GateClock::now(), deadline;
  // Since when the gate has waited for the peer. The maximum while the peer waits for the gate.
  GateClock::time_point idleSince = arrival;
  Phase phase = Phase::kSilent;
  std::unique_ptr<Handshake> handshake;  // from its first turn on
  bool hasSkippedQueue = false;
  GateShares::Cpu cpu{0};
  size_t discardedBytes = 0;
};

GateShares::Cpu threadCpuTime() {
  timespec time{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

bool hasHungUp(int socket) {
  pollfd state{socket, POLLRDHUP, 0};
  return poll(&state, 1, 0) == 1;
}

// The first bytes on a socket always fit into its buffer.
void sendFirstBytes(int socket, std::string_view bytes) {
  send(socket, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
}

// False: the peer has closed, or has sent too much.
bool discardInput(Entrant& entrant) {
  std::array<char, 16 * kKiB> bytes;
  while (entrant.discardedBytes < kLingerBytesMax) {
    const ssize_t count = recv(*entrant.socket, bytes.data(), bytes.size(), MSG_DONTWAIT);
    if (count <= 0) return count < 0 && errno == EAGAIN;
    entrant.discardedBytes += count;
  }
  return false;
}

}  // namespace

struct Gate::State {
  using Entrants = std::map<uint64_t, Entrant>;  // oldest first
  using Position = Entrants::iterator;
  enum class Opening : uint8_t { kNothing, kClosed, kTls, kPlain };

  std::shared_ptr<Keyring> keyring;
  Options options;
  std::atomic<uint64_t> pending{0}, authenticated{0}, refused{0}, dropped{0};

  std::mutex mutex;  // for the next five
  std::vector<Entrant> arrivals;
  bool stopping = false;
  Descriptor epoll, wakeUp;
  std::thread thread;

  // Only the thread uses these.
  Entrants entrants;
  GateShares shares;
  uint64_t lastNumber = kWakeUpEvent;
  GateClock::time_point nextTick;

  bool startThread();
  void run();
  bool takeArrivals();
  void accept(Entrant entrant);
  bool makeSpaceFor(const Entrant& entrant);
  bool dropIdle(const GateShares::Connections& among, const Entrant& entrant);
  void markReady(Position position);
  void onEvent(Position position);
  void onOpening(Position position, Opening opening);
  void advance(Position position);
  void expire(GateClock::time_point now);

  Opening peekOpening(const Entrant& entrant) const;
  void watch(Position position, uint32_t events);
  void refuse(Position position, PeerKey key, const std::string& reason);
  void turnAway(Entrant& entrant);
  void drop(Position position);
  void admit(Entrant entrant, Secured secured);
  Entrant remove(Position position);
};

// The caller holds the mutex.
bool Gate::State::startThread() {
  if (thread.joinable()) return true;
  epoll = Descriptor(epoll_create1(EPOLL_CLOEXEC));
  wakeUp = Descriptor(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  epoll_event event{.events = EPOLLIN, .data = {.u64 = kWakeUpEvent}};
  if (!epoll || !wakeUp || epoll_ctl(*epoll, EPOLL_CTL_ADD, *wakeUp, &event) != 0) return false;
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  try {
    thread = std::thread([this] { run(); });
  } catch (const std::system_error& error) {
    spdlog::error("cannot start the thread for TLS handshakes: {}", error.what());
  }
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return thread.joinable();
}

// It looks for events after each step of a handshake, so cheap work never waits for long.
void Gate::State::run() {
  pthread_setname_np(pthread_self(), "gate");
  std::array<epoll_event, 256> events{};
  for (bool isBusy = false;;) {
    const int idleWait = shares.isEmpty() ? -1 : static_cast<int>(kGateTick.count());
    const int count = epoll_wait(*epoll, events.data(), events.size(), isBusy ? 0 : idleWait);
    for (int i = 0; i < count; ++i) {
      const uint64_t number = events[i].data.u64;
      if (number == kWakeUpEvent && !takeArrivals()) return;
      if (const auto found = entrants.find(number); found != entrants.end()) onEvent(found);
    }
    const auto now = GateClock::now();
    if (now >= nextTick) expire(now);
    const auto next = shares.takeReady(now);
    if (next) advance(entrants.find(*next));
    isBusy = next.has_value();
  }
}

// False: the gate is closing.
bool Gate::State::takeArrivals() {
  eventfd_t ignored = 0;
  eventfd_read(*wakeUp, &ignored);
  std::vector<Entrant> taken;
  {
    const std::lock_guard lock(mutex);
    if (stopping) return false;
    taken.swap(arrivals);
  }
  for (auto& entrant : taken) accept(std::move(entrant));
  return true;
}

void Gate::State::accept(Entrant entrant) {
  const Opening opening = peekOpening(entrant);
  if (opening == Opening::kPlain && keyring->allowsPlain())
    return admit(std::move(entrant), {.link = {.own = keyring->credential()}});
  entrant.peer = shares.peerOf(entrant.host);
  entrant.deadline = entrant.arrival + options.timeout;
  epoll_event event{.events = EPOLLONESHOT, .data = {.u64 = ++lastNumber}};
  if (!makeSpaceFor(entrant) || epoll_ctl(*epoll, EPOLL_CTL_ADD, *entrant.socket, &event) != 0) {
    turnAway(entrant);
    --pending;
    return;
  }
  shares.add(entrant.peer, lastNumber);
  onOpening(entrants.emplace(lastNumber, std::move(entrant)).first, opening);
}

// When thousands of clients connect at once, the handshakes in progress must be able to finish. So
// a network or address that has no more than its share loses a connection only if that one is slow.
bool Gate::State::makeSpaceFor(const Entrant& entrant) {
  if (options.pendingMax == 0) return false;
  const auto& own = shares.ofAddress(entrant.peer);
  if (own.size() >= options.pendingPerAddressMax) return dropIdle(own, entrant);
  if (entrants.size() < options.pendingMax) return true;
  const auto& neighbors = shares.ofNetwork(entrant.peer);
  const auto network = shares.largestNetwork();
  const auto oldest = entrants.find(network.oldest);
  if (network.connections > neighbors.size() + 1) {
    drop(entrants.find(shares.largestAddress(oldest->second.peer).oldest));
  } else if (!neighbors.empty() &&
             shares.largestAddress(entrant.peer).connections > own.size() + 1) {
    drop(entrants.find(shares.largestAddress(entrant.peer).oldest));
  } else if (entrant.arrival - oldest->second.arrival >= options.timeout / 5) {
    drop(oldest);
  } else {
    return dropIdle(neighbors, entrant);
  }
  return true;
}

// Otherwise idle connections would let a user lock out the mount of the same node, and a host the
// others of its /64.
bool Gate::State::dropIdle(const GateShares::Connections& among, const Entrant& entrant) {
  for (const uint64_t number : among) {
    const auto sibling = entrants.find(number);
    if (sibling->second.phase == Entrant::Phase::kTls &&
        sibling->second.idleSince > entrant.arrival - options.timeout / 10)
      continue;
    drop(sibling);
    return true;
  }
  return false;
}

void Gate::State::markReady(Position position) {
  position->second.idleSince = GateClock::time_point::max();
  shares.markReady(position->second.peer, position->first);
}

Gate::State::Opening Gate::State::peekOpening(const Entrant& entrant) const {
  std::array<char, 6> first{};
  const ssize_t count = recv(*entrant.socket, first.data(), first.size(), MSG_PEEK | MSG_DONTWAIT);
  if (count <= 0) return count < 0 && errno == EAGAIN ? Opening::kNothing : Opening::kClosed;
  // A plain loan request starts with a session ID, which can have any first byte. On a Unix socket
  // the bytes of one write arrive together.
  const bool isTls = options.service == Service::kLoan
                         ? std::string_view(first.data(), count).starts_with(kHelloRecordStart) &&
                               first.back() == kClientHelloType
                         : first.front() == kHelloRecordStart.front();
  return isTls ? Opening::kTls : Opening::kPlain;
}

// The second step completes a handshake, and does not wait for a turn. Otherwise a long queue would
// make peers time out after the gate has done most of their work.
void Gate::State::onEvent(Position position) {
  Entrant& entrant = position->second;
  if (entrant.phase == Entrant::Phase::kSilent)
    onOpening(position, peekOpening(entrant));
  else if (entrant.phase == Entrant::Phase::kTls && !std::exchange(entrant.hasSkippedQueue, true))
    advance(position);
  else if (entrant.phase == Entrant::Phase::kTls)
    markReady(position);
  else if (discardInput(entrant))
    watch(position, EPOLLIN);
  else
    drop(position);
}

void Gate::State::onOpening(Position position, Opening opening) {
  Entrant& entrant = position->second;
  if (opening == Opening::kNothing) return watch(position, EPOLLIN);
  if (opening == Opening::kClosed) return drop(position);
  Link link{.own = keyring->credential()};
  if (opening == Opening::kTls) {
    if (!link.own) return refuse(position, nullptr, "this server has no key; install one");
    entrant.phase = Entrant::Phase::kTls;
    return markReady(position);
  }
  const auto reason = keyring->refusal(link);
  if (reason.empty()) return admit(remove(position), {.link = std::move(link)});
  sendFirstBytes(*entrant.socket, options.refusalForPlain);
  refuse(position, nullptr, reason);
}

void Gate::State::advance(Position position) {
  using Step = Handshake::Step;
  Entrant& entrant = position->second;
  // The peer may have timed out while it waited for its turn.
  if (!entrant.handshake && hasHungUp(*entrant.socket)) return drop(position);
  const auto before = threadCpuTime();
  if (!entrant.handshake)
    entrant.handshake = std::make_unique<Handshake>(
        *entrant.socket, keyring,
        Handshake::Options{.side = Handshake::Side::kServer, .service = options.service});
  const Step step = entrant.handshake->step();
  const auto used = threadCpuTime() - before;
  entrant.cpu += used;
  shares.charge(entrant.peer, used);

  if (step == Step::kWantRead || step == Step::kWantWrite) {
    entrant.idleSince = GateClock::now();
    watch(position, step == Step::kWantRead ? EPOLLIN : EPOLLOUT);
  } else if (step == Step::kDone) {
    ++authenticated;
    shares.noteAuthenticated(entrant.peer);
    auto secured = entrant.handshake->take();
    admit(remove(position), std::move(secured));
  } else if (step == Step::kRefused) {
    refuse(position, entrant.handshake->peer(), entrant.handshake->error());
  } else {
    spdlog::debug("connection from {} dropped: {}", entrant.host, entrant.handshake->error());
    drop(position);
  }
}

void Gate::State::expire(GateClock::time_point now) {
  nextTick = now + kGateTick;
  for (auto position = entrants.begin(); position != entrants.end();) {
    const auto current = position++;
    if (current->second.deadline <= now) drop(current);
  }
  shares.tick(now);
}

// If this fails, the connection times out.
void Gate::State::watch(Position position, uint32_t events) {
  epoll_event event{.events = events | EPOLLONESHOT, .data = {.u64 = position->first}};
  epoll_ctl(*epoll, EPOLL_CTL_MOD, *position->second.socket, &event);
}

void Gate::State::refuse(Position position, PeerKey key, const std::string& reason) {
  Entrant& entrant = position->second;
  ++refused;
  // The policy is applied only after a complete handshake. With another reason, the peer may merely
  // have shown a certificate.
  if (key && options.onEndedKey &&
      reason == keyring->refusal({.own = keyring->credential(), .peer = key}))
    options.onEndedKey(entrant.host, *key, reason);
  auditRefusal({entrant.host, std::move(key)}, "connect", reason);
  entrant.phase = Entrant::Phase::kLingering;
  entrant.deadline = std::min(entrant.deadline, GateClock::now() + kLingerTime);
  entrant.handshake.reset();
  entrant.admitted = nullptr;
  shutdown(*entrant.socket, SHUT_WR);
  watch(position, EPOLLIN);
}

// Any thread.
void Gate::State::turnAway(Entrant& entrant) {
  ++dropped;
  if (!entrant.handshake) sendFirstBytes(*entrant.socket, kBusyAlert);
  discardInput(entrant);
}

void Gate::State::drop(Position position) {
  Entrant& entrant = position->second;
  if (entrant.phase != Entrant::Phase::kLingering) turnAway(entrant);
  shares.chargeFailure(entrant.peer, entrant.cpu, GateClock::now());
  remove(position);
  --pending;
}

void Gate::State::admit(Entrant entrant, Secured secured) {
  --pending;
  try {
    entrant.admitted(std::move(entrant.socket), std::move(secured));
  } catch (const std::exception& error) {
    spdlog::error("cannot serve the connection from {}: {}", entrant.host, error.what());
  }
}

Entrant Gate::State::remove(Position position) {
  epoll_ctl(*epoll, EPOLL_CTL_DEL, *position->second.socket, nullptr);
  shares.remove(position->second.peer, position->first);
  return std::move(entrants.extract(position).mapped());
}

Gate::Gate(std::shared_ptr<Keyring> keyring, Options options) : state_(std::make_unique<State>()) {
  state_->keyring = std::move(keyring);
  state_->options = std::move(options);
}

Gate::~Gate() {
  {
    const std::lock_guard lock(state_->mutex);
    state_->stopping = true;
  }
  if (!state_->thread.joinable()) return;
  eventfd_write(*state_->wakeUp, 1);
  state_->thread.join();
  for (auto& entrant : state_->arrivals) state_->turnAway(entrant);
  while (!state_->entrants.empty()) state_->drop(state_->entrants.begin());
}

bool Gate::isActive() const {
  const auto& keyring = state_->keyring;
  return keyring && (keyring->credential() != nullptr || !keyring->allowsPlain());
}

void Gate::enter(Descriptor socket, std::string host, Admitted admitted) {
  Entrant entrant{
      .socket = std::move(socket), .host = std::move(host), .admitted = std::move(admitted)};
  std::unique_lock lock(state_->mutex);
  if (state_->stopping || state_->arrivals.size() >= kArrivalsMax || !state_->startThread()) {
    lock.unlock();
    state_->turnAway(entrant);
    return;
  }
  ++state_->pending;
  state_->arrivals.push_back(std::move(entrant));
  if (state_->arrivals.size() == 1) eventfd_write(*state_->wakeUp, 1);
}

Gate::Counts Gate::counts() const {
  return {state_->pending, state_->authenticated, state_->refused, state_->dropped};
}

}  // namespace trainfs::auth
