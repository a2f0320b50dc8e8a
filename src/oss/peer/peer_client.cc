#include "oss/peer/peer_client.h"

#include <cerrno>
#include <utility>

#include "oss/peer/peer_link.h"
#include "oss/store/chain_board.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

Task<PeerReply> PeerClient::call(const PeerAddress& to, const PeerRequest& request,
                                 const std::atomic<bool>& ended) {
  if (stopping_ || ended) co_return PeerReply{.error = ESTALE};
  const uint16_t port = to.ports[workerOf(request.object, static_cast<uint32_t>(to.ports.size()))];
  auto& entry = links_[{request.ost, request.hops, port, to.host}];
  if (!entry || entry->mayBeReplaced()) {
    entry = std::make_shared<PeerLink>(reactor_, to.host, port, attempts_++);
    spawn(run(entry));
  }
  const auto link = entry;
  co_return co_await link->call(request, ended);
}

Task<> PeerClient::run(std::shared_ptr<PeerLink> link) {
  ++running_;
  co_await link->run();
  --running_;
}

void PeerClient::cancelEnded() {
  for (const auto& [key, link] : links_) link->cancelEnded();
}

void PeerClient::tick() {
  for (const auto& [key, link] : links_) link->tick();
  std::erase_if(links_, [](const auto& entry) { return entry.second->mayBeReplaced(); });
}

void PeerClient::stop() {
  stopping_ = true;
  for (const auto& [key, link] : links_) link->close(ESTALE);
}

}  // namespace trainfs::oss
