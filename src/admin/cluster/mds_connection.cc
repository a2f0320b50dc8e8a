#include "admin/cluster/mds_connection.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>

#include "admin/cluster/source_identity.h"
#include "auth/rpc_link.h"
#include "auth/rpc_stream.h"
#include "protocol/hello.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/clock_skew.h"
#include "trainfs/protocol/connect.h"
#include "trainfs/protocol/reserved_port.h"

namespace trainfs::tfs {
namespace {

constexpr kj::Duration kPause = 200 * kj::MILLISECONDS;
constexpr std::chrono::seconds kElectionMax{15};
constexpr size_t kServersMax = 16;
constexpr kj::Duration kLookUpMax = 8 * kj::SECONDS;

void learn(std::vector<HostPort>& servers, const std::vector<HostPort>& told) {
  for (auto& server : told)
    if (std::ranges::find(servers, server) == servers.end() && servers.size() < kServersMax)
      servers.push_back(server);
}

// Looks up all names at once, until one has an address. Returns why none has, or an empty string.
std::string resolveAny(kj::AsyncIoContext& io, const std::vector<HostPort>& servers) {
  auto found = kj::newPromiseAndFulfiller<void>();
  bool any = false;
  std::string errors;
  auto lookUps = kj::heapArrayBuilder<kj::Promise<void>>(servers.size());
  for (auto& server : servers)
    lookUps.add(resolveServer(io.provider->getTimer(), server, kLookUpMax)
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

// While keys are optional, a key that merely lies on this node must not take anything from root.
bool isBetterWithoutKey(const KeyChoice& choice) {
  return choice.keyring && !choice.named &&
         choice.keyring->credential()->key.role != auth::Role::kAdmin &&
         choice.keyring->policy()->mode == auth::Mode::kOptional && mayBindReservedPort();
}

struct Round {
  bool answered = false, reached = false, reachedLeader = false;
  size_t members = 1, electors = 0;  // all replicas, and those that responded and are not empty
  std::string errors, denial;
};

Round askEach(kj::AsyncIoContext& io, const Mount& mount, const Question& question, AskAs who,
              Retry retry, std::chrono::seconds timeout) {
  const auto patience = timeout.count() * kj::SECONDS / static_cast<int64_t>(mount.servers.size());
  Round round;
  auto servers = mount.servers;
  for (size_t i = 0; i < servers.size() && !round.answered; ++i) {
    const auto server = servers[i];
    try {
      MdsConnection connection(io, server, mount, who, patience);
      learn(servers, connection.servers());
      round.reached = true;
      if (connection.appliedIndex() != 0) ++round.electors;
      round.reachedLeader |= connection.leads();
      round.members = std::max(round.members, connection.servers().size());
      if (retry == Retry::kAtMostOnce) connection.requireLeader();
      question(connection);
      round.answered = true;
    } catch (const kj::Exception& exception) {
      // One replica may not have its key yet, so a denial does not end the search.
      if (auto reason = auth::accessDenial(exception); !reason.empty())
        round.denial = hostPortText(server) + ": " + reason;
      else
        round.errors +=
            (round.errors.empty() ? "" : "; ") + hostPortText(server) + ": " + words(exception);
    }
    if (retry == Retry::kAtMostOnce && round.reachedLeader) break;
  }
  return round;
}

}  // namespace

MdsConnection::MdsConnection(kj::AsyncIoContext& io, const HostPort& server, const Mount& mount,
                             AskAs who, kj::Duration patience)
    : io_(io),
      timer_(io.provider->getTimer()),
      mount_(mount),
      server_(server),
      patience_(patience),
      deadline_(timer_.now() + patience) {
  auto addresses = resolveServer(timer_, server, patience).wait(io.waitScope);
  const auto choice = chooseKey(mount);
  if (!choice.error.empty())
    kj::throwFatalException({kj::Exception::Type::FAILED, __FILE__, __LINE__,
                             kj::str(auth::kAccessDenied, choice.error.c_str())});
  // The server tells an ordinary user which requests are only for root.
  const bool reserved = who == AskAs::kRoot && (geteuid() == 0 || mayBindReservedPort());
  keyring_ = choice.keyring;
  try {
    open(addresses, reserved);
    if (!reserved || !isBetterWithoutKey(choice)) return;
  } catch (const kj::Exception& exception) {
    if (auth::accessDenial(exception).empty() || !isBetterWithoutKey(choice)) throw;
  }
  keyring_ = nullptr;
  open(addresses, reserved);
}

void MdsConnection::open(std::vector<SocketAddress> addresses, bool reservedPort) {
  client_ = nullptr;
  const auto port = reservedPort ? auth::PlainPort::kReserved : auth::PlainPort::kAny;
  try {
    stream_ = bounded(auth::connectRpc(io_, keyring_, addresses, port, auth::OutdatedLink::kStays));
  } catch (const kj::Exception& exception) {
    // A server that stops during the handshake looks like one without a key, but only once.
    if (exception.getType() != kj::Exception::Type::DISCONNECTED ||
        auth::accessDenial(exception).empty())
      throw;
    stream_ = bounded(auth::connectRpc(io_, keyring_, std::move(addresses), port, auth::OutdatedLink::kStays));
  }
  client_ = kj::heap<capnp::TwoPartyClient>(*stream_);
  greet();
}

void MdsConnection::greet() {
  auto hello = makeHelloRequest(mds());
  hello.initExpected().setUuid(expectedUuid(mount_.source));
  hello.setWithCondition(true);
  if (keyring_) hello.setPolicyVersion(keyring_->policyVersion());
  const auto sentAt = std::chrono::system_clock::now();
  auto greeting = call(hello);
  if (const int64_t clock = greeting.getClockMilliseconds(); clock != 0)
    clockAheadMs_ = remoteClockAheadMs(clock, sentAt, std::chrono::system_clock::now());
  const auto mismatch = protocolMismatch(greeting);
  KJ_REQUIRE(mismatch.empty(), "cannot talk to the MDS", mismatch);
  KJ_REQUIRE(greeting.getFsname() == mount_.fsname.c_str(),
             "the server belongs to a different file system", greeting.getFsname());
  mdtIndex_ = greeting.getMdtIndex();
  identity_ = decodeFileSystemId(greeting.getIdentity());
  if (auto wrong = admitServer(mount_.source, mdtIndex_, identity_); !wrong.empty())
    throw StrangerError(wrong);
  const auto policy = greeting.getPolicy().asChars();
  if (auth::isAuthenticated(*stream_)) keyring_->learn({policy.begin(), policy.size()});
  term_ = greeting.getTerm();
  appliedIndex_ = greeting.getAppliedIndex();
  condition_ = decodeReplicaCondition(greeting.getCondition());
  highestLevel_ = greeting.getHighestLevel();
  servers_.clear();
  for (auto server : greeting.getServers()) {
    HostPort at;
    if (parseHostPort(server.cStr(), kDefaultMdsPort, at)) servers_.push_back(at);
  }
}

void MdsConnection::pause() {
  timer_.afterDelay(kPause).wait(io_.waitScope);
  deadline_ = timer_.now() + patience_;
}

void MdsConnection::requireLeader() const {
  if (!leads())
    kj::throwFatalException(KJ_EXCEPTION(FAILED, "this replica is not the leader of the MDT"));
}

std::string askServers(const Mount& mount, const Question& question, AskAs who, Retry retry,
                       std::chrono::seconds timeout) {
  if (mount.servers.empty() && mount.source.find(":/") != std::string::npos)
    return "MDT0000 has just started and does not know the address of another MDT yet; try again";
  if (mount.servers.empty())
    return "the mount source '" + mount.source + "' is not of the form HOST[,HOST...]:/FSNAME";
  if (auto wrong = chooseKey(mount).error; !wrong.empty()) return auth::kAccessDenied + wrong;
  auto io = kj::setupAsyncIo();
  if (auto errors = resolveAny(io, mount.servers); !errors.empty()) return errors;
  if (auto conflict = identifySource(io, mount); !conflict.empty()) return conflict;
  const auto deadline = std::chrono::steady_clock::now() + kElectionMax;
  for (bool everReached = false;;) {
    const Round round = askEach(io, mount, question, who, retry, timeout);
    if (round.answered) return {};
    everReached |= round.reached;
    const bool isElecting = round.electors * 2 > round.members && !round.reachedLeader;
    // A replica that has not yet learned of the keys may refuse while the others elect a leader.
    const bool isUp = round.denial.empty() ? everReached : round.reached;
    if ((retry == Retry::kIdempotent ? isUp : isElecting && round.denial.empty()) &&
        std::chrono::steady_clock::now() < deadline) {
      io.provider->getTimer().afterDelay(kPause).wait(io.waitScope);
      continue;
    }
    if (round.denial.empty()) return round.errors;
    return round.errors + (round.errors.empty() ? "" : "; ") + round.denial + "; " +
           keyAdvice(mount, who == AskAs::kRoot);
  }
}

}  // namespace trainfs::tfs
