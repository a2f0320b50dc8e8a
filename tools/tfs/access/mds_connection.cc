#include "tfs/access/mds_connection.h"

#include <unistd.h>

#include <algorithm>

#include "protocol/hello.h"
#include "tfs/access/cluster.h"
#include "tfs/access/source_identity.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/host_port.h"
#include "trainfs/protocol/connect.h"
#include "trainfs/protocol/reserved_port.h"

namespace trainfs::tfs {
namespace {

constexpr kj::Duration kPause = 200 * kj::MILLISECONDS;
constexpr size_t kServersMax = 16;
constexpr kj::Duration kLookUpMax = 8 * kj::SECONDS;

void learn(std::vector<MdsAddress>& servers, const std::vector<MdsAddress>& told) {
  for (auto& server : told)
    if (std::ranges::find(servers, server) == servers.end() && servers.size() < kServersMax)
      servers.push_back(server);
}

// Looks up all names at once, until one has an address. Returns why none has, or an empty string.
std::string resolveAny(kj::AsyncIoContext& io, const std::vector<MdsAddress>& servers) {
  auto found = kj::newPromiseAndFulfiller<void>();
  bool any = false;
  std::string errors;
  auto lookUps = kj::heapArrayBuilder<kj::Promise<void>>(servers.size());
  for (auto& server : servers)
    lookUps.add(resolveServer(io.provider->getTimer(), {server.host, server.port}, kLookUpMax)
                    .then(
                        [&](std::vector<SocketAddress>) {
                          any = true;
                          found.fulfiller->fulfill();
                        },
                        [&](kj::Exception&& exception) {
                          errors += (errors.empty() ? "" : "; ") + words(exception);
                        }));
  kj::joinPromisesFailFast(lookUps.finish())
      .exclusiveJoin(kj::mv(found.promise))
      .wait(io.waitScope);
  return any ? "" : errors;
}

}  // namespace

MdsConnection::MdsConnection(kj::AsyncIoContext& io, const MdsAddress& server, const Mount& mount,
                             AskAs who, kj::Duration patience)
    : io_(io),
      timer_(io.provider->getTimer()),
      source_(mount.source),
      fsname_(mount.fsname),
      patience_(patience),
      deadline_(timer_.now() + patience) {
  const HostPort at{server.host, server.port};
  auto addresses = resolveServer(timer_, at, patience).wait(io.waitScope);
  // The server tells an ordinary user which requests are only for root.
  bool reserved = who == AskAs::kRoot && (geteuid() == 0 || mayBindReservedPort());
  stream_ = bounded(reserved ? connectFromReservedPort(io, std::move(addresses))
                             : connectByName(io.provider->getNetwork(), timer_, at, patience));
  client_ = kj::heap<capnp::TwoPartyClient>(*stream_);
  greet();
}

void MdsConnection::greet() {
  auto hello = makeHelloRequest(mds());
  hello.initExpected().setUuid(expectedUuid(source_));
  auto greeting = call(hello);
  const auto mismatch = protocolMismatch(greeting);
  KJ_REQUIRE(mismatch.empty(), "cannot talk to the MDS", mismatch);
  KJ_REQUIRE(greeting.getFsname() == fsname_.c_str(),
             "the server belongs to a different file system", greeting.getFsname());
  mdtIndex_ = greeting.getMdtIndex();
  identity_ = decodeFileSystemId(greeting.getIdentity());
  if (auto wrong = admitServer(source_, mdtIndex_, identity_); !wrong.empty())
    throw StrangerError(wrong);
  term_ = greeting.getTerm();
  appliedIndex_ = greeting.getAppliedIndex();
  highestLevel_ = greeting.getHighestLevel();
  servers_.clear();
  for (auto server : greeting.getServers()) {
    HostPort at;
    if (parseHostPort(server.cStr(), kDefaultMdsPort, at)) servers_.push_back({at.host, at.port});
  }
}

void MdsConnection::pause() {
  timer_.afterDelay(kPause).wait(io_.waitScope);
  deadline_ = timer_.now() + patience_;
}

std::string askServers(const Mount& mount,
                       const std::function<void(MdsConnection&, const MdsAddress&)>& question,
                       AskAs who) {
  if (mount.servers.empty() && mount.source.find(":/") != std::string::npos)
    return "MDT0000 has just started and does not know the address of another MDT yet; try again";
  if (mount.servers.empty())
    return "the mount source '" + mount.source + "' is not of the form HOST[,HOST...]:/FSNAME";
  auto io = kj::setupAsyncIo();
  if (auto errors = resolveAny(io, mount.servers); !errors.empty()) return errors;
  if (auto conflict = identifySource(io, mount); !conflict.empty()) return conflict;
  auto patience = kPatience.count() * kj::SECONDS / static_cast<int64_t>(mount.servers.size());
  std::string errors;
  auto servers = mount.servers;
  for (size_t i = 0; i < servers.size(); ++i) {
    auto server = servers[i];
    try {
      MdsConnection connection(io, server, mount, who, patience);
      learn(servers, connection.servers());
      question(connection, server);
      return {};
    } catch (const kj::Exception& exception) {
      errors += (errors.empty() ? "" : "; ") + nameOf(server) + ": " + words(exception);
    }
  }
  return errors;
}

std::string nameOf(const MdsAddress& server) {
  bool v6 = server.host.find(':') != std::string::npos;
  return (v6 ? "[" + server.host + "]" : server.host) + ":" + std::to_string(server.port);
}

}  // namespace trainfs::tfs
