#include "mds/coordination/multi_mdt/mdt_links.h"

#include <kj/debug.h>

#include <optional>

#include "mds/replica/net/wire.h"
#include "mds/replica/raft/replica_connection.h"
#include "mds/state/model/command_record.h"
#include "trainfs/base/exception_words.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kQuotasAnswerMax = 5 * kj::SECONDS;  // no client is waited for
constexpr kj::Duration kTrashTotalsAnswerMax = 5 * kj::SECONDS;

}  // namespace

class MdtLinks::Link final : public PeerMdt,
                             public TotalsPeer,
                             public TrashPeer,
                             public TrashSpacePeer {
 public:
  Link(MdtLinks& links, uint16_t mdt) : links_(links), mdt_(mdt) {}

  void disconnect() { peer_ = nullptr; }

  kj::Promise<Result<SeenName>> seeName(InodeId directory, std::string name) override {
    auto peer = co_await connected();
    auto request = peer->client.seeNameRequest();
    request.setDirectory(directory.value);
    request.setName(name.c_str());
    auto answer = co_await ask(peer, request.send());
    if (answer.getError() != 0) co_return Errno(answer.getError());
    SeenName seen{.mdt = answer.getMdt(),
                  .directory = decodeInode(directory, text(answer.getRecord())),
                  .place = answer.getPlace()};
    if (answer.getEntry().size() != 0) seen.entry = decodeEntry(text(answer.getEntry()));
    co_return seen;
  }

  kj::Promise<Result<SeenInode>> seeInode(InodeId inode) override {
    auto peer = co_await connected();
    auto request = peer->client.seeInodeRequest();
    request.setInode(inode.value);
    auto answer = co_await ask(peer, request.send());
    if (answer.getError() != 0) co_return Errno(answer.getError());
    SeenInode seen{.record = decodeInode(inode, text(answer.getRecord())),
                   .empty = answer.getEmpty()};
    for (auto acl : answer.getAcls())
      seen.acls.emplace_back(text(acl.getName()), text(acl.getValue()));
    co_return seen;
  }

  kj::Promise<Result<SeenNames>> seeNames(InodeId directory, uint64_t first,
                                          uint64_t end) override {
    auto peer = co_await connected();
    auto request = peer->client.seeNamesRequest();
    request.setDirectory(directory.value);
    request.setFirst(first);
    request.setEnd(end);
    auto answer = co_await ask(peer, request.send());
    if (answer.getError() != 0) co_return Errno(answer.getError());
    SeenNames names{.directory = decodeInode(directory, text(answer.getRecord())),
                    .entries = {},
                    .end = answer.getEnd()};
    for (auto entry : answer.getEntries())
      names.entries.emplace_back(text(entry.getKey()), text(entry.getRecord()));
    co_return names;
  }

  kj::Promise<Result<Ascent>> ascend(InodeId directory, InodeId wanted) override {
    auto peer = co_await connected();
    auto request = peer->client.ascendRequest();
    request.setDirectory(directory.value);
    request.setWanted(wanted.value);
    auto answer = co_await ask(peer, request.send());
    if (answer.getError() != 0) co_return Errno(answer.getError());
    co_return Ascent{answer.getFound(), {answer.getAbove()}};
  }

  kj::Promise<Result<Way>> path(NamePlace at, InodeId root) override {
    auto peer = co_await connected();
    auto request = peer->client.pathRequest();
    request.setDirectory(at.parent.value);
    request.setPlace(at.place.cookie());
    request.setRoot(root.value);
    auto answer = co_await ask(peer, request.send());
    if (answer.getError() != 0) co_return Errno(answer.getError());
    co_return Way{.name = std::string(text(answer.getName())),
                  .path = std::string(text(answer.getPath())),
                  .above = {}};
  }

  kj::Promise<std::vector<NamedInode>> unknownOf(std::vector<NamedInode> names) override {
    auto peer = co_await connected();
    auto request = peer->client.unknownOfRequest();
    encode(names, request.initNames(names.size()));
    auto answer = co_await ask(peer, request.send());
    co_return decode(answer.getUnknown());
  }

  kj::Promise<InodeId> newInode() override {
    auto peer = co_await connected();
    auto answer = co_await ask(peer, peer->client.newInodeRequest().send());
    co_return InodeId{answer.getInode()};
  }

  // The client has another session there, so its own holds are recalled too.
  kj::Promise<Status> checkRename(InodeId directory, SessionId /*by*/,
                                  std::string clientName) override {
    auto peer = co_await connected();
    auto request = peer->client.seeInodeRequest();
    request.setInode(directory.value);
    request.setRenamedBy(bytes(clientName));
    auto answer = co_await ask(peer, request.send());
    if (answer.getError() != 0) co_return Errno(answer.getError());
    co_return Done{};
  }

  kj::Promise<Status> prepare(TransactionId transaction, Parts parts) override {
    auto peer = co_await connected();
    auto request = peer->client.prepareRequest();
    request.setTransaction(transaction);
    auto promise = encodeCommand({.op = PrepareOp{transaction, std::move(parts)}});
    request.setParts(bytes(promise));
    auto answer = co_await ask(peer, request.send());
    if (answer.getError() != 0) co_return Errno(answer.getError());
    co_return Done{};
  }

  kj::Promise<void> settle(TransactionId transaction, bool decided) override {
    auto peer = co_await connected();
    auto request = peer->client.settleRequest();
    request.setTransaction(transaction);
    request.setDecided(decided);
    co_await ask(peer, request.send());
  }

  kj::Promise<Fate> fate(TransactionId transaction, uint16_t mdt) override {
    auto peer = co_await connected();
    auto request = peer->client.fateRequest();
    request.setTransaction(transaction);
    request.setMdt(mdt);
    auto answer = co_await ask(peer, request.send());
    KJ_REQUIRE(answer.getFate() <= rpc::Fate::DROPPED,
               "unknown transaction outcome in a reply (newer protocol version)");
    co_return static_cast<Fate>(answer.getFate());
  }

  kj::Promise<Quotas> limitedQuotas(QuotaOwner first) override {
    auto peer = co_await connected();
    auto request = peer->client.limitedQuotasRequest();
    request.setKind(static_cast<uint8_t>(first.kind));
    request.setId(first.id);
    auto answer = co_await ask(peer, request.send(), kQuotasAnswerMax);
    co_return decode(answer.getQuotas());
  }

  kj::Promise<Result<ShareReceipt>> receiveTotals(ReceiveTotalsOp op) override {
    auto peer = co_await connected();
    auto request = peer->client.receiveTotalsRequest();
    request.setCommand(bytes(encodeCommand({.op = std::move(op)})));
    auto answer = co_await ask(peer, request.send());
    if (answer.getError() != 0) co_return Errno(answer.getError());
    co_return ShareReceipt{answer.getComplete(), answer.getDigest()};
  }

  kj::Promise<TotalsStatus> totalsStatus(bool verifies) override {
    auto peer = co_await connected();
    auto request = peer->client.totalsStatusRequest();
    request.setVerifies(verifies);
    auto answer = co_await ask(peer, request.send());
    KJ_REQUIRE(answer.getAwaited().size() <= kAwaitedDirectoriesMax, "too many directories");
    TotalsStatus status{answer.getCounted(), answer.getBalance()};
    for (const uint64_t directory : answer.getAwaited()) status.awaited.push_back({directory});
    co_return status;
  }

  kj::Promise<Result<TrashWalkResult>> walkTrash(TrashWalkPart part) override {
    auto peer = co_await connected();
    auto request = peer->client.walkTrashRequest();
    request.setPart(bytes(encodeTrashWalkPart(part)));
    auto answer = co_await ask(peer, request.send());
    if (answer.getError() != 0) co_return Errno(answer.getError());
    co_return decodeTrashWalkResult(text(answer.getResult()));
  }

  kj::Promise<KeptFacts> seeKept(InodeId inode) override {
    auto peer = co_await connected();
    auto request = peer->client.seeKeptRequest();
    request.setInode(inode.value);
    auto answer = co_await ask(peer, request.send());
    co_return decodeKeptFacts(text(answer.getKept()));
  }

  kj::Promise<Status> purgeTrash(TrashOp op) override {
    auto peer = co_await connected();
    auto request = peer->client.purgeTrashRequest();
    request.setCommand(bytes(encodeCommand({.op = std::move(op)})));
    auto answer = co_await ask(peer, request.send());
    if (answer.getError() != 0) co_return Errno(answer.getError());
    co_return Done{};
  }

  kj::Promise<bool> bypassesTrash(InodeId directory, uint64_t hash) override {
    auto peer = co_await connected();
    auto request = peer->client.bypassesTrashRequest();
    request.setDirectory(directory.value);
    request.setHash(hash);
    auto answer = co_await ask(peer, request.send());
    co_return answer.getBypasses();
  }

  kj::Promise<TrashTotals> trashTotals() override {
    auto peer = co_await connected();
    auto request = peer->client.trashTotalsRequest();
    auto answer = co_await ask(peer, request.send(), kTrashTotalsAnswerMax);
    co_return decodeTrashTotals(text(answer.getTotals()));
  }

  kj::Promise<TrashShares> trashShares(std::vector<uint32_t> osts) override {
    auto peer = co_await connected();
    auto request = peer->client.trashSharesRequest();
    request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
    auto answer = co_await ask(peer, request.send());
    co_return decodeTrashShares(text(answer.getShares()));
  }

 private:
  struct Peer {
    kj::Own<ReplicaConnection> connection;
    rpc::MdtPeer::Client client;
  };

  // A server that does not lead says so.
  kj::Promise<std::shared_ptr<Peer>> connected() {
    if (peer_ != nullptr) co_return peer_;
    std::string reasons;
    auto servers = co_await links_.mdts_.findServers(mdt_);
    if (servers.empty()) reasons = "MDT0000 has not reported its address";
    for (auto& server : servers) {
      try {
        auto connection = co_await links_.mdts_.connect(mdt_, server);
        auto request = connection->mds.peerRequest();
        request.setFsname(links_.fsname_.c_str());
        auto answer = co_await timer().timeoutAfter(links_.answerMax_, request.send());
        KJ_REQUIRE(answer.getError() == 0, "the server refused the request", answer.getError());
        auto client = answer.getPeer();
        co_await links_.mdts_.introduce(client);
        peer_ = std::make_shared<Peer>(kj::mv(connection), kj::mv(client));
        co_return peer_;
      } catch (const kj::Exception& exception) {
        reasons += (reasons.empty() ? "" : "; ") + server + ": " + words(exception);
      }
    }
    kj::throwFatalException(
        KJ_EXCEPTION(OVERLOADED, "cannot reach another MDT", mdt_, reasons.c_str()));
  }

  // After any failure the next question makes a new connection.
  template <typename Results>
  kj::Promise<capnp::Response<Results>> ask(std::shared_ptr<Peer> peer,
                                            capnp::RemotePromise<Results> answer,
                                            std::optional<kj::Duration> answerMax = {}) {
    try {
      kj::Promise<capnp::Response<Results>> response = kj::mv(answer);
      co_return co_await timer().timeoutAfter(answerMax.value_or(links_.answerMax_),
                                              kj::mv(response));
    } catch (const kj::Exception&) {
      if (peer_ == peer) peer_ = nullptr;
      throw;
    }
  }

  kj::Timer& timer() { return links_.network_.timer; }

  MdtLinks& links_;
  const uint16_t mdt_;
  std::shared_ptr<Peer> peer_;
};

MdtLinks::MdtLinks(const Network& network, MdtTable& mdts, std::string fsname,
                   kj::Duration answerMax)
    : network_(network), mdts_(mdts), fsname_(std::move(fsname)), answerMax_(answerMax) {}

MdtLinks::~MdtLinks() noexcept(false) = default;

PeerMdt& MdtLinks::to(uint16_t mdt) {
  return linkTo(mdt);
}

TotalsPeer& MdtLinks::totalsOf(uint16_t mdt) {
  return linkTo(mdt);
}

TrashPeer& MdtLinks::trashOf(uint16_t mdt) {
  return linkTo(mdt);
}

TrashSpacePeer& MdtLinks::trashSpaceOf(uint16_t mdt) {
  return linkTo(mdt);
}

MdtLinks::Link& MdtLinks::linkTo(uint16_t mdt) {
  auto& link = links_[mdt];
  if (link == nullptr) link = std::make_unique<Link>(*this, mdt);
  return *link;
}

void MdtLinks::disconnect() {
  for (auto& [mdt, link] : links_) link->disconnect();
}

}  // namespace trainfs::mds
