#include "mds/cluster/services/mdt_table.h"

#include <kj/debug.h>

#include <algorithm>
#include <utility>

#include "auth/keyring.h"
#include "mds/replica/net/wire.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/settings/stored_policy.h"
#include "protocol/identity_choice.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kTellEvery = 2 * kj::SECONDS, kAnswerMax = 5 * kj::SECONDS;
constexpr kj::Duration kLearnedPause = 100 * kj::MILLISECONDS;

// A version is a time. While keys are optional a policy can be forged, and one from the far future
// would hide every later change.
bool isPlausiblePolicy(std::string_view encoded, uint64_t stored, const ServerOptions& options) {
  constexpr uint64_t kMissedChangesMax = 100'000;
  constexpr int64_t kClockSkewSecondsMax = 3600;
  if (options.keyring && !options.keyring->allowsPlain()) return true;
  const auto policy = auth::decodePolicy(encoded);
  // After a change with clocks that were ahead, the version grows by one with each change.
  if (policy && policy->version <= stored + kMissedChangesMax) return true;
  if (policy && std::cmp_less_equal(policy->version / 1'000'000,
                                    options.wallClock().seconds + kClockSkewSecondsMax))
    return true;
  spdlog::warn("ignoring an authentication policy from the future; check the clocks of the MDSs");
  return false;
}

}  // namespace

MdtTable::MdtTable(const Network& network, Store& store, OwnCommands& commands,
                   const ServerOptions& options, std::function<std::vector<std::string>()> servers)
    : network_(network),
      timer_(network.timer),
      store_(store),
      commands_(commands),
      options_(options),
      servers_(std::move(servers)),
      fsname_(fsname(*store_.snapshot())),
      mdt_(mdtIndex(*store_.snapshot())) {
  for (auto& record : mdts(*store_.snapshot()))
    others_[record.index] = {record.servers, {.index = record.index, .active = false}};
  if (mdt_ == 0) return;
  auto& nodes = others_[0].servers;
  for (auto& named : options_.mgsNodes)
    if (std::ranges::find(nodes, named) == nodes.end()) nodes.push_back(named);
}

std::vector<std::string> MdtTable::servers(uint16_t mdt) const {
  if (mdt == mdt_) return servers_();
  auto found = others_.find(mdt);
  return found == others_.end() ? std::vector<std::string>() : found->second.servers;
}

kj::Promise<std::vector<std::string>> MdtTable::findServers(uint16_t mdt) {
  auto known = servers(mdt);
  if (!known.empty() || mdt_ == 0) co_return known;
  askNow_.notify();
  bool told = co_await learned_.wait()
                  .then([] { return true; })
                  .exclusiveJoin(timer_.afterDelay(kAnswerMax).then([] { return false; }));
  known = servers(mdt);
  if (known.empty() && !told)
    kj::throwFatalException(
        KJ_EXCEPTION(OVERLOADED, "cannot reach MDT0000 to look up the address of an MDT", mdt));
  co_return known;
}

TargetStatus MdtTable::own() const {
  auto space = options_.space();
  const uint64_t kept =
      std::min(trashBytes_, space.totalBytes - std::min(space.totalBytes, space.freeBytes));
  space.freeBytes += kept;
  space.availableBytes += kept;
  space.freeFiles += kept / kBytesPerInode;
  space.files = space.freeFiles + countInodes(*store_.snapshot());
  return {mdt_, options_.targetUuid, options_.address, space, true, options_.connections()};
}

std::vector<MdtAddress> MdtTable::addresses() const {
  std::vector<MdtAddress> all;
  for (auto& [index, mdt] : others_) all.push_back({index, mdt.servers, mdt.status.active});
  all.push_back({mdt_, servers_(), true});
  std::ranges::sort(all, {}, &MdtAddress::index);
  return all;
}

uint16_t MdtTable::next() {
  for (auto& [index, mdt] : others_)
    if (index > last_ && mdt.status.active) return last_ = index;
  return last_ = mdt_;
}

kj::Promise<void> MdtTable::run() {
  if (mdt_ != 0) return keepRegistered();
  auto watch = [](MdtTable& self) -> kj::Promise<void> {
    for (;;) {
      co_await self.timer_.afterDelay(kTellEvery);
      self.expire();
      self.onChange_();  // this MDT may have other replicas now
    }
  };
  return watch(*this);
}

// ---- identity ----

kj::Promise<kj::Own<ReplicaConnection>> MdtTable::connect(uint16_t mdt, std::string server) {
  auto connection = co_await connectToServer(network_, server, options_.identity->expectedOf(mdt));
  const auto& greeting = connection->greeting;
  KJ_REQUIRE(greeting.mdtIndex == mdt, "the server serves a different MDT", greeting.mdtIndex);
  const auto wrong = admit(mdt, greeting.identity, server);
  KJ_REQUIRE(wrong.empty(), "cannot use the server", wrong);
  co_return kj::mv(connection);
}

kj::Promise<void> MdtTable::introduce(rpc::MdtPeer::Client peer) {
  auto request = peer.introduceRequest();
  request.setMdt(mdt_);
  encodeFileSystemId(options_.identity->own(), request.initIdentity());
  std::string refusal;
  try {
    refusal = (co_await timer_.timeoutAfter(kAnswerMax, request.send())).getRefusal().cStr();
  } catch (const kj::Exception& exception) {
    if (exception.getType() != kj::Exception::Type::UNIMPLEMENTED) throw;  // an older program
  }
  KJ_REQUIRE(refusal.empty(), "the other MDT refuses this server", refusal);
}

std::string MdtTable::admit(uint16_t mdt, const FileSystemId& offered, const std::string& server) {
  auto& keeper = *options_.identity;
  const bool knowsUuid = !keeper.own().uuid.empty();
  auto wrong = keeper.refusalOfMdt(mdt, offered);
  // OSTs find this MDT only through MDT0, so its MDT0 has OSTs too.
  if (!knowsUuid && mdt == 0 && offered.unused && !osts(*store_.snapshot()).empty())
    wrong = "the server belongs to another, empty file system of the same name";
  if (!wrong.empty())
    keeper.logRefusal(server, fmt::format("refusing MDT{:04x} at {}: {}; {}", mdt, server, wrong,
                                          kStrangerAdvice));
  else if (knowsUuid)
    keeper.learn(mdt, offered);
  return wrong;
}

// ---- MDT0 ----

bool MdtTable::isTaken(uint16_t index, uint64_t id) const {
  const auto view = store_.snapshot();
  const auto stored = view->get(mdtKey(index));
  return stored && decodeMdt(*stored).id != id;
}

kj::Promise<Status> MdtTable::heard(MdtRecord record, TargetStatus status) {
  auto index = record.index;
  if (isTaken(index, record.id)) co_return Errno(EEXIST);
  auto servers = record.servers;
  auto known = others_.find(index);
  bool isNews =
      known == others_.end() || known->second.servers != servers || !known->second.status.active;
  if (isNews) {
    auto outcome = co_await commands_.run(
        RegisterMdtOp{.index = index, .id = record.id, .servers = record.servers});
    if (outcome.error != 0) co_return Errno(outcome.error);
  }
  others_[index] = {std::move(servers), std::move(status), timer_.now()};
  if (isNews) {
    spdlog::info("MDT{:04x} is up at {}", index, others_[index].servers.front());
    onChange_();
  }
  co_return Done{};
}

kj::Promise<void> MdtTable::othersLearned() {
  onChange_();  // for OSTs and clients
  const auto since = timer_.now();
  auto isBehind = [=](auto& entry) {
    return entry.second.status.active && entry.second.heardAt <= since;
  };
  while (mdt_ == 0 && std::ranges::any_of(others_, isBehind) && timer_.now() - since < kAnswerMax)
    co_await timer_.afterDelay(kLearnedPause);
}

size_t MdtTable::countMayServe() const {
  if (timer_.now() - startedAt_ <= options_.ostTerm) return others_.size();
  return std::ranges::count_if(others_, [](auto& entry) { return entry.second.status.active; });
}

void MdtTable::expire() {
  for (auto& [index, mdt] : others_) {
    if (!mdt.status.active || timer_.now() - mdt.heardAt <= options_.ostTerm) continue;
    mdt.status.active = false;
    spdlog::warn("MDT{:04x} is down", index);
    onChange_();
  }
}

// ---- the others ----

kj::Promise<void> MdtTable::keepRegistered() {
  bool told = false;
  for (size_t attempt = 0;; ++attempt) {
    auto nodes = others_[0].servers;
    KJ_REQUIRE(!nodes.empty(), "this target has no MGS address (mgsnode)");
    auto node = nodes[attempt % nodes.size()];
    try {
      co_await registerAt(node, attempt + 1 < nodes.size());
    } catch (const kj::Exception& exception) {
      if (!std::exchange(told, true))
        spdlog::warn("cannot reach MDT0000 at {}: {}; retrying", node, words(exception));
    }
    others_[0].status.active = false;
    if ((attempt + 1) % nodes.size() != 0) continue;  // the next one may lead
    co_await timer_.afterDelay(options_.retryDelay);
  }
}

// Until the connection is lost.
kj::Promise<void> MdtTable::registerAt(const std::string& node, bool othersUntried) {
  auto connection = co_await connect(0, node);
  const auto identity = connection->greeting.identity;
  // Joining is permanent, and this may be a replica that was formatted as a new file system.
  if (othersUntried && options_.identity->own().uuid.empty() && identity.unused &&
      connection->servers.empty())
    co_return;
  if (!connection->servers.empty()) others_[0].servers = connection->servers;
  co_await keepTelling(connection->mds, node, identity).exclusiveJoin(besides_(connection->mds));
}

kj::Promise<void> MdtTable::keepTelling(rpc::Mds::Client mdt0, std::string node,
                                        FileSystemId identity) {
  for (;;) {
    auto request = mdt0.registerMdtRequest();
    request.setFsname(fsname_.c_str());
    request.setId(metadataId(*store_.snapshot()));
    encodeFileSystemId(options_.identity->own(), request.initIdentity());
    auto servers = servers_();
    auto out = request.initServers(servers.size());
    for (size_t i = 0; i < servers.size(); ++i) out.set(i, servers[i].c_str());
    encode(own(), request.initStatus());
    request.setPolicyVersion(storedPolicyVersion(*store_.snapshot()));
    auto answer = co_await timer_.timeoutAfter(kAnswerMax, request.send());
    if (answer.getError() == EEXIST || answer.getError() == ESTALE)
      options_.identity->logRefusal(
          node, fmt::format("MDT0000 at {} refused to register this MDT: {}", node,
                            answer.getMessage().cStr()));
    KJ_REQUIRE(answer.getError() == 0, "MDT0000 refused to register this MDT", answer.getMessage());
    options_.identity->learn(0, identity);
    learn(answer, node);
    // A new MDT enforces the policy at once, and stores it when it has followed to that level.
    const auto policy = text(answer.getPolicy());
    if (!policy.empty() &&
        isPlausiblePolicy(policy, storedPolicyVersion(*store_.snapshot()), options_)) {
      if (options_.keyring) options_.keyring->learn(policy);
      if (featureLevels(*store_.snapshot()).floor >= kLevelKeys)
        co_await commands_.run(StoreKeysOp{.policy = std::string(policy)});
    }
    co_await timer_.afterDelay(kTellEvery).exclusiveJoin(askNow_.wait());
  }
}

// `node`: has answered.
void MdtTable::learn(rpc::Mds::RegisterMdtResults::Reader answer, const std::string& node) {
  bool isNews = false;
  for (auto told : answer.getMdts()) {
    if (told.getIndex() == mdt_ || told.getIndex() >= kMdtsMax) continue;
    std::vector<std::string> servers;
    for (auto server : told.getServers())
      if (servers.size() < kMdtServersMax) servers.emplace_back(text(server));
    // One that is alone may go by a name that only itself knows.
    if (told.getIndex() == 0 && servers.size() == 1) servers = {node};
    auto& mdt = others_[told.getIndex()];
    isNews |= mdt.servers != servers || mdt.status.active != told.getActive();
    mdt.servers = std::move(servers);
    mdt.status.index = told.getIndex();
    mdt.status.active = told.getActive();
  }
  rememberMdt0();
  rootLayout_ = text(answer.getLayout());
  levelOfMdt0_ = answer.getFeatureLevel();
  learned_.notify();
  if (isNews) onChange_();
}

// In the store, for whichever replica leads when all that mkfs has named are gone.
void MdtTable::rememberMdt0() {
  auto& servers = others_[0].servers;
  auto stored = mdts(*store_.snapshot());
  if (stored.empty() || !std::ranges::is_permutation(stored.front().servers, servers))
    commands_.runSoon(RegisterMdtOp{.index = 0, .servers = servers}, kMdsItself);
}

}  // namespace trainfs::mds
