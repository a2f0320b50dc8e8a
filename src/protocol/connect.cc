#include "trainfs/protocol/connect.h"

#include <kj/debug.h>

#include <memory>
#include <utility>

#include "trainfs/base/name_resolver.h"

namespace trainfs {
namespace {

kj::Promise<Resolution> resolveName(const std::string& host) {
  if (auto address = numericAddress(host, 0)) return Resolution{.addresses = {*address}};
  auto pair = kj::newPromiseAndCrossThreadFulfiller<Resolution>();
  auto fulfiller = std::make_shared<kj::Own<kj::CrossThreadPromiseFulfiller<Resolution>>>(
      kj::mv(pair.fulfiller));
  auto resolver = kj::heap<NameResolver>();
  resolver->resolve(
      host, [fulfiller](const Resolution& result) { (*fulfiller)->fulfill(Resolution(result)); });
  return pair.promise.attach(kj::mv(resolver));
}

}  // namespace

kj::Promise<std::vector<SocketAddress>> resolveServer(kj::Timer& timer, HostPort server,
                                                      kj::Duration timeout) {
  auto late = timer.afterDelay(timeout).then(
      [] { return Resolution{.error = "the name server has not replied yet"}; });
  Resolution result = co_await resolveName(server.host).exclusiveJoin(kj::mv(late));
  if (result.addresses.empty())
    kj::throwFatalException({kj::Exception::Type::FAILED, __FILE__, __LINE__,
                             kj::str("cannot resolve the host name ", server.host.c_str(), ": ",
                                     result.error.c_str())});
  for (auto& address : result.addresses) address.setPort(server.port);
  co_return std::move(result.addresses);
}

kj::Promise<kj::Own<kj::AsyncIoStream>> connectToAny(std::vector<SocketAddress> addresses,
                                                     ConnectTo connectTo) {
  kj::Maybe<kj::Exception> failure;
  for (const auto& address : addresses) {
    try {
      co_return co_await connectTo(address);
    } catch (const kj::Exception& exception) {
      failure = kj::cp(exception);
    }
  }
  kj::throwFatalException(kj::mv(KJ_REQUIRE_NONNULL(failure, "no address to connect to")));
}

kj::Promise<kj::Own<kj::AsyncIoStream>> connectByName(kj::Network& network, kj::Timer& timer,
                                                      HostPort server, kj::Duration timeout,
                                                      kj::Duration lookUpTimeout) {
  auto addresses = co_await resolveServer(timer, std::move(server), lookUpTimeout);
  auto connected = connectToAny(std::move(addresses), [&network](const SocketAddress& address) {
    auto target = network.getSockaddr(address.get(), address.bytes);
    auto stream = target->connect();
    return stream.attach(kj::mv(target));
  });
  co_return co_await timer.timeoutAfter(timeout, kj::mv(connected));
}

std::string peerHostOf(kj::AsyncIoStream& stream) {
  SocketAddress address;
  address.bytes = sizeof address.storage;
  stream.getpeername(reinterpret_cast<sockaddr*>(&address.storage), &address.bytes);
  return address.host();
}

}  // namespace trainfs
