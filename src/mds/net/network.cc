#include "mds/net/network.h"

#include <kj/debug.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#include "mds.capnp.h"
#include "trainfs/base/host_port.h"
#include "trainfs/protocol/reserved_port.h"

namespace trainfs::mds {
namespace {

kj::Promise<kj::Own<kj::AsyncIoStream>> connect(kj::AsyncIoContext& io, std::string address) {
  HostPort at;
  KJ_REQUIRE(parseHostPort(address, kDefaultMdsPort, at), "the address is not HOST[:PORT]",
             address);
  auto to = co_await io.provider->getNetwork().parseAddress(at.host.c_str(), at.port);
  auto stream = co_await connectFromReservedPort(io, kj::mv(to));
  int yes = 1;
  stream->setsockopt(IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
  co_return kj::mv(stream);
}

}  // namespace

Network kernelNetwork(kj::AsyncIoContext& io, kj::Timer& timer) {
  return {.timer = timer,
          .connect = [&io](std::string address) { return connect(io, std::move(address)); }};
}

}  // namespace trainfs::mds
