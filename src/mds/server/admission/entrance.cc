#include "mds/server/admission/entrance.h"

#include <fcntl.h>
#include <kj/debug.h>

#include <algorithm>
#include <utility>

#include "auth/audit.h"
#include "auth/rpc_stream.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr uint32_t kPendingHandshakesMin = 16, kPendingHandshakesMax = 4096;
// Connections without a key end over this many steps, so that their peers do not all return at
// once.
constexpr uint64_t kRenewalSteps = 32;
constexpr kj::Duration kRenewalStep = 100 * kj::MILLISECONDS;

auth::Gate::Options gateOptions(const ServerOptions& options, RefusedKeys& refusedKeys,
                                std::string refusalForPlain) {
  auth::Gate::Options gate;
  gate.refusalForPlain = std::move(refusalForPlain);
  gate.pendingMax =
      std::clamp(options.connectionsMax / 4, kPendingHandshakesMin, kPendingHandshakesMax);
  gate.pendingPerAddressMax = std::min(gate.pendingPerAddressMax, gate.pendingMax);
  gate.timeout = std::chrono::milliseconds(options.greetingMax / kj::MILLISECONDS);
  gate.onEndedKey = [&refusedKeys](const auto& host, const auto& key, const auto& reason) {
    refusedKeys.note(host, key, reason, RefusedKeys::Clock::now());
  };
  return gate;
}

}  // namespace

Entrance::Entrance(const Network& network, const ServerOptions& options, Statistics& statistics,
                   RefusedKeys& refusedKeys, std::string refusalForPlain, Serve serve)
    : network_(network),
      keyring_(options.keyring),
      statistics_(statistics),
      refusedKeys_(refusedKeys),
      serve_(std::move(serve)),
      gate_(keyring_, gateOptions(options, refusedKeys, std::move(refusalForPlain))) {}

void Entrance::enter(kj::Own<kj::AsyncIoStream> stream, Peer peer) {
  if (!gate_.isActive()) {
    admit(kj::mv(stream), std::move(peer), {});
    return;
  }
  int copy = -1;
  KJ_SYSCALL(copy = fcntl(stream->getFd().orDefault(-1), F_DUPFD_CLOEXEC, 0));
  stream = nullptr;
  if (!taking_) taking_ = takeArrivals().eagerlyEvaluate(nullptr);
  auto host = peer.host;
  gate_.enter(Descriptor(copy), std::move(host),
              [this, peer = std::move(peer)](Descriptor socket, auth::Secured secured) {
                arrive({.socket = std::move(socket), .secured = std::move(secured), .peer = peer});
              });
}

void Entrance::arrive(Arrival arrival) {
  const std::lock_guard lock(mutex_);
  arrivals_.push_back(std::move(arrival));
  if (wake_.get() != nullptr) std::exchange(wake_, nullptr)->fulfill();
}

kj::Promise<void> Entrance::takeArrivals() {
  for (;;) {
    auto next = kj::newPromiseAndCrossThreadFulfiller<void>();
    std::deque<Arrival> arrivals;
    {
      const std::lock_guard lock(mutex_);
      arrivals.swap(arrivals_);
      wake_ = kj::mv(next.fulfiller);
    }
    for (auto& arrival : arrivals) {
      try {
        auto stream = network_.adopt(*arrival.socket);
        if (arrival.secured.tls)
          stream = auth::wrapTls(kj::mv(stream), std::move(arrival.secured.tls));
        arrival.socket = Descriptor();
        arrival.peer.key = arrival.secured.link.peer;
        admit(kj::mv(stream), std::move(arrival.peer), std::move(arrival.secured.link));
      } catch (const kj::Exception& exception) {
        spdlog::warn("cannot serve a new connection: {}", words(exception));
      }
    }
    co_await next.promise;
  }
}

void Entrance::admit(kj::Own<kj::AsyncIoStream> stream, Peer peer, auth::Link link) {
  auto barred = kj::newPromiseAndFulfiller<void>();
  const uint64_t number = ++admissions_;
  admitted_.emplace(number, Admitted{.link = std::move(link),
                                     .host = peer.host,
                                     .bar = kj::mv(barred.fulfiller),
                                     .renewAt = std::nullopt});
  serve_(kj::mv(stream), std::move(peer),
         barred.promise.attach(kj::defer([this, number] { admitted_.erase(number); })));
}

void Entrance::review(bool mayHaveRefusedKeys) {
  publishCounts();
  const auto own = keyring_->credential();
  if (!own && keyring_->allowsPlain()) {
    statistics_.connectionsWithoutKey.set(admitted_.size());
    return;
  }
  const auto now = network_.timer.now();
  uint64_t withoutKey = 0;
  for (auto& [number, connection] : admitted_) {
    if (!connection.bar->isWaiting()) continue;
    auto& link = connection.link;
    withoutKey += link.peer ? 0 : 1;
    if (!link.own && own) {
      link.own = own;
      if (mayHaveRefusedKeys)
        connection.renewAt =
            now + static_cast<int64_t>(1 + (number % kRenewalSteps)) * kRenewalStep;
    }
    const auto refusal = keyring_->refusal(link);
    if (!refusal.empty())
      auth::auditRefusal({.host = connection.host, .key = link.peer}, "connection", refusal);
    if (!refusal.empty() && link.peer)
      refusedKeys_.note(connection.host, *link.peer, refusal, RefusedKeys::Clock::now());
    if (!refusal.empty() || (connection.renewAt && now >= *connection.renewAt))
      connection.bar->fulfill();
  }
  statistics_.connectionsWithoutKey.set(withoutKey);
}

void Entrance::publishCounts() {
  const auto counts = gate_.counts();
  statistics_.handshakesPending.set(counts.pending);
  statistics_.handshakes.add(counts.authenticated - published_.authenticated);
  statistics_.handshakesRefused.add(counts.refused - published_.refused);
  statistics_.handshakesDropped.add(counts.dropped - published_.dropped);
  published_ = counts;
}

}  // namespace trainfs::mds
