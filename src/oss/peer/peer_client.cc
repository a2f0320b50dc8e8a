#include "oss/peer/peer_client.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "oss/peer/peer_link.h"
#include "oss/store/chain_board.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

constexpr std::chrono::seconds kPeerRefusalLogEvery{60};
constexpr std::chrono::minutes kSlowPeerMemory{5};
constexpr uint32_t kSlowPeerPatienceMax = 8;
constexpr std::chrono::seconds kUnsharedListingsFor{10};
constexpr uint32_t kLinkForAnyOst = UINT32_MAX;

PeerClient::PeerClient(Reactor& reactor, std::shared_ptr<auth::Keyring> keyring)
    : reactor_(reactor), keyring_(std::move(keyring)), hasKey_(keyring_->credential() != nullptr) {}

Task<PeerReply> PeerClient::call(const PeerAddress& to, const PeerRequest& request,
                                 const std::atomic<bool>& ended) {
  if (stopping_ || ended) co_return PeerReply{.error = ESTALE};
  const uint16_t port = to.ports[workerOf(request.object, static_cast<uint32_t>(to.ports.size()))];
  // Until a tick has seen a key, all requests share the connections that ask for encryption.
  const bool encrypt = !request.inClear || !hasKey_;
  const Server server{to.host, port};
  const bool shares = request.op == PeerOp::kList && !unsharedUntil_.contains(server);
  auto& entry =
      links_[{shares ? kLinkForAnyOst : request.ost, request.hops, encrypt, port, to.host}];
  if (entry && entry->isRetiring()) retiring_.push_back(std::exchange(entry, nullptr));
  if (!entry || entry->mayBeReplaced()) {
    const auto slow = slow_.find(server);
    const uint32_t patience = slow == slow_.end() ? 1 : slow->second.patience;
    entry = std::make_shared<PeerLink>(
        reactor_, keyring_, PeerLink::Target{to.host, port, attempts_++, encrypt, patience});
    spawn(run(entry, request.ost));
  }
  const auto link = entry;
  auto reply = co_await link->call(request, ended);
  noteOutcome(server, *link, reply.error);
  if (shares && reply.error == ECONNRESET)
    unsharedUntil_[server] = std::chrono::steady_clock::now() + kUnsharedListingsFor;
  co_return reply;
}

void PeerClient::noteOutcome(const Server& server, const PeerLink& link, int error) {
  if (error == ETIMEDOUT && link.hasTimedOut()) {
    Slowness& slow = slow_[server];
    slow.awaitsReply = true;
    slow.timedOutAt = std::chrono::steady_clock::now();
  } else if (error == 0) {
    const auto slow = slow_.find(server);
    if (slow != slow_.end() && std::exchange(slow->second.awaitsReply, false))
      slow->second.patience = std::min(2 * slow->second.patience, kSlowPeerPatienceMax);
  }
}

Task<> PeerClient::run(std::shared_ptr<PeerLink> link, uint32_t ost) {
  ++running_;
  co_await link->run();
  --running_;
  const auto now = std::chrono::steady_clock::now();
  if (link->refusal().empty() || now < nextRefusalLog_) co_return;
  nextRefusalLog_ = now + kPeerRefusalLogEvery;
  spdlog::warn("cannot replicate to OST {}: {}; retrying", ost, link->refusal());
}

void PeerClient::cancelEnded() {
  for (const auto& [key, link] : links_) link->cancelEnded();
  for (const auto& link : retiring_) link->cancelEnded();
}

void PeerClient::tick() {
  hasKey_ = keyring_->credential() != nullptr;
  const auto now = std::chrono::steady_clock::now();
  std::erase_if(slow_,
                [&](const auto& each) { return now - each.second.timedOutAt > kSlowPeerMemory; });
  std::erase_if(unsharedUntil_, [&](const auto& each) { return each.second < now; });
  for (const auto& link : retiring_) link->tick();
  std::erase_if(retiring_, [](const auto& link) { return !link->isRetiring(); });
  for (const auto& [key, link] : links_) link->tick();
  std::erase_if(links_, [](const auto& entry) { return entry.second->mayBeReplaced(); });
}

void PeerClient::stop() {
  stopping_ = true;
  for (const auto& [key, link] : links_) link->close(ESTALE);
  for (const auto& link : retiring_) link->close(ESTALE);
}

}  // namespace trainfs::oss
