#include "client/mds/session/lifeline.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

namespace trainfs::client {
namespace {

// These options fail only on a stream that is not a socket, and the lease then remains.
template <typename Value>
void setStreamOption(kj::AsyncIoStream& stream, int level, int option, const Value& value) {
  setsockopt(stream.getFd().orDefault(-1), level, option, &value, sizeof value);
}

void setResetOnClose(kj::AsyncIoStream& stream, bool resets) {
  setStreamOption(stream, SOL_SOCKET, SO_LINGER, linger{.l_onoff = resets ? 1 : 0, .l_linger = 0});
}

uint16_t localPortOfStream(kj::AsyncIoStream& stream) {
  sockaddr_storage address{};
  kj::uint length = sizeof address;
  stream.getsockname(reinterpret_cast<sockaddr*>(&address), &length);
  return ntohs(address.ss_family == AF_INET6 ? reinterpret_cast<sockaddr_in6&>(address).sin6_port
                                             : reinterpret_cast<sockaddr_in&>(address).sin_port);
}

}  // namespace

// The kernel also resets a connection that has unread data, which only the main one can have. So
// that is the one to reset. But a proxy that fails would then look like an exit. If the port shows
// that there may be one, the roles are swapped, and an exit with unread data goes unnoticed.
kj::Promise<void> SessionLifeline::attach(MdsConnection& main, Offer offer, MdsServers& servers,
                                          kj::Timer& timer) {
  const bool resetsMain = localPortOfStream(*main.stream) == offer.peerPort;
  auto own = co_await servers.connectAgain(main);
  auto call = own->mds.openSessionRequest();
  auto request = call.initRequest().initLifeline();
  request.setSession(offer.session);
  request.setToken(offer.token);
  request.setResetsMain(resetsMain);
  request.setPort(localPortOfStream(*own->stream));
  auto lifeline = std::make_shared<SessionLifeline>(*main.stream, kj::mv(own), resetsMain);
  const auto reply = co_await timer.timeoutAfter(MdsServers::kConnectTimeout, call.send());
  if (reply.getOpened().getError() == 0) main.lifeline = std::move(lifeline);
}

SessionLifeline::SessionLifeline(kj::AsyncIoStream& main, kj::Own<MdsConnection> own,
                                 bool resetsMain)
    : main_(main), own_(kj::mv(own)), resetsMain_(resetsMain) {
  setResetOnClose(resetsMain_ ? main_ : *own_->stream, true);
}

SessionLifeline::~SessionLifeline() {
  setResetOnClose(*own_->stream, resetsMain_);
  setResetOnClose(main_, false);
}

void probeWhileSilent(kj::AsyncIoStream& stream) {
  setStreamOption(stream, SOL_SOCKET, SO_KEEPALIVE, 1);
  setStreamOption(stream, IPPROTO_TCP, TCP_KEEPIDLE, 20);
  setStreamOption(stream, IPPROTO_TCP, TCP_KEEPINTVL, 10);
  setStreamOption(stream, IPPROTO_TCP, TCP_KEEPCNT, 4);
}

}  // namespace trainfs::client
