#include "admin/cluster/source_identity.h"

#include <capnp/rpc-twoparty.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <mutex>
#include <vector>

#include "admin/cluster/key_choice.h"
#include "admin/output/plain_text.h"
#include "auth/rpc_link.h"
#include "auth/rpc_stream.h"
#include "protocol/hello.h"
#include "protocol/identity_choice.h"
#include "trainfs/protocol/connect.h"

namespace trainfs::tfs {
namespace {

// The command waits this long for any server, and then briefly for the others.
constexpr kj::Duration kFirstReplyWait = 2 * kj::SECONDS, kOtherRepliesWait = 1 * kj::SECONDS;

struct KnownSource {
  std::string uuid;
  std::map<uint16_t, uint64_t> generations;  // by MDT
  bool surveyed = false;
};

struct KnownSources {
  std::mutex mutex;
  std::map<std::string, KnownSource> bySource;
};

// Outside withSource(), whose instantiations would each have their own statics.
KnownSources& knownSources() {
  static KnownSources known;
  return known;
}

// Calls `use` with what is known of the source, under a lock.
template <typename Use>
auto withSource(const std::string& source, const Use& use) {
  auto& known = knownSources();
  const std::lock_guard lock(known.mutex);
  return use(known.bySource[source]);
}

struct Replies {
  std::vector<ServerIdentity> servers;
  uint16_t mdt = 0;  // the servers of one source serve the same one
  kj::Own<kj::PromiseFulfiller<void>> oneInUse;
};

kj::Promise<void> greet(kj::AsyncIoContext& io, HostPort server, std::string fsname,
                        std::shared_ptr<auth::Keyring> keyring, Replies& replies) {
  try {
    auto addresses = co_await resolveServer(io.provider->getTimer(), server, kFirstReplyWait);
    auto stream =
        co_await auth::connectRpc(io, keyring, std::move(addresses), auth::PlainPort::kAny);
    capnp::TwoPartyClient client(*stream);
    const auto hello = co_await makeHelloRequest(client.bootstrap().castAs<rpc::Mds>()).send();
    if (hello.getFsname() != fsname.c_str()) co_return;
    const auto policy = hello.getPolicy().asChars();
    if (auth::isAuthenticated(*stream)) keyring->learn({policy.begin(), policy.size()});
    if (!replies.servers.empty() && hello.getMdtIndex() != replies.mdt) co_return;
    ServerIdentity reply{hostPortText(server), decodeFileSystemId(hello.getIdentity()), {}};
    for (auto member : hello.getServers()) reply.members.emplace_back(member.cStr());
    if (!reply.identity.unused) replies.oneInUse->fulfill();
    replies.mdt = hello.getMdtIndex();
    replies.servers.push_back(std::move(reply));
  } catch (const kj::Exception&) {
    co_return;  // the request that follows reports why a server is unreachable
  }
}

Replies greetAll(kj::AsyncIoContext& io, const Mount& mount) {
  const auto keyring = chooseKey(mount).keyring;
  auto& timer = io.provider->getTimer();
  auto oneInUse = kj::newPromiseAndFulfiller<void>();
  Replies replies{.oneInUse = kj::mv(oneInUse.fulfiller)};
  auto requests = kj::heapArrayBuilder<kj::Promise<void>>(mount.servers.size());
  for (const auto& server : mount.servers)
    requests.add(greet(io, server, mount.fsname, keyring, replies));
  kj::joinPromises(requests.finish())
      .exclusiveJoin(timer.afterDelay(kFirstReplyWait))
      .exclusiveJoin(oneInUse.promise.then([&] { return timer.afterDelay(kOtherRepliesWait); }))
      .wait(io.waitScope);
  return replies;
}

void warnOfStrangers(const Mount& mount, const Replies& replies, const FileSystemId& chosen) {
  for (const auto& server : replies.servers) {
    const auto wrong = identityMismatch(chosen, server.identity);
    if (!wrong.empty()) {
      std::fprintf(stderr, "tfs: warning: ignoring the MDS at %s: %s; %s\n", server.address.c_str(),
                   printable(wrong).c_str(), kStrangerAdvice);
    } else if (server.identity.unused && server.members.empty() && replies.servers.size() == 1) {
      std::fprintf(stderr,
                   "tfs: warning: of %s, only %s responds, and it has an empty file system without "
                   "OSTs or replicas\n",
                   printable(mount.source).c_str(), server.address.c_str());
    }
  }
}

}  // namespace

std::string expectedUuid(const std::string& source) {
  return withSource(source, [](const KnownSource& known) { return known.uuid; });
}

void expectUuid(const std::string& source, const std::string& uuid) {
  withSource(source, [&](KnownSource& known) {
    if (!uuid.empty() && known.uuid != uuid) known = {.uuid = uuid};
  });
}

std::string admitServer(const std::string& source, uint16_t mdt, const FileSystemId& offered) {
  return withSource(source, [&](KnownSource& known) {
    auto wrong = identityMismatch({known.uuid, known.generations[mdt]}, offered);
    if (wrong.empty() && !offered.uuid.empty()) {
      known.uuid = offered.uuid;
      known.generations[mdt] = offered.generation;
    }
    return wrong;
  });
}

std::string identifySource(kj::AsyncIoContext& io, const Mount& mount) {
  const auto isSurveyed = [](const KnownSource& known) { return known.surveyed; };
  if (mount.servers.size() < 2 || withSource(mount.source, isSurveyed)) return {};
  const auto replies = greetAll(io, mount);
  const auto choice = chooseIdentity(replies.servers);
  const FileSystemId expected{.uuid = expectedUuid(mount.source)};
  if (!choice.conflict.empty() && expected.uuid.empty()) return choice.conflict;
  withSource(mount.source, [](KnownSource& known) { known.surveyed = true; });
  const bool accepted =
      choice.conflict.empty() && admitServer(mount.source, replies.mdt, choice.identity).empty();
  warnOfStrangers(mount, replies, accepted ? choice.identity : expected);
  return {};
}

std::string identifySource(const Mount& mount) {
  auto io = kj::setupAsyncIo();
  return identifySource(io, mount);
}

}  // namespace trainfs::tfs
