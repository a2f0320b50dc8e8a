#include "mds/server/rpc/peers/peer_rpc.h"

#include <kj/debug.h>

#include <algorithm>

#include "mds/replica/net/wire.h"
#include "mds/server/rpc/leader_rpc.h"
#include "mds/state/model/command_record.h"

namespace trainfs::mds {
namespace {

class PeerRpc final : public LeaderRpc<rpc::MdtPeer> {
 public:
  PeerRpc(LeadershipPtr leader, MdtTable& mdts, Participant& participant, TotalsPeer& totals,
          TrashPeer& trash, TrashSpacePeer& trashSpace)
      : LeaderRpc(std::move(leader)),
        mdts_(mdts),
        participant_(participant),
        totals_(totals),
        trash_(trash),
        trashSpace_(trashSpace) {}

  kj::Promise<void> seeName(SeeNameContext context) override {
    auto params = context.getParams();
    auto seen =
        co_await participant_.seeName({params.getDirectory()}, std::string(text(params.getName())));
    auto results = context.getResults();
    results.setError(seen.errnoOrZero());
    if (!seen) co_return;
    results.setMdt(seen->mdt);
    results.setRecord(bytes(encodeInode(seen->directory)));
    results.setPlace(seen->place);
    if (seen->entry) results.setEntry(bytes(encodeEntry(*seen->entry)));
  }

  kj::Promise<void> seeInode(SeeInodeContext context) override {
    if (const auto params = context.getParams(); params.hasRenamedBy()) {
      const Status status = co_await participant_.checkRename(
          {params.getInode()}, kMdsItself, std::string(text(params.getRenamedBy())));
      co_return context.getResults().setError(status.errnoOrZero());
    }
    auto seen = co_await participant_.seeInode({context.getParams().getInode()});
    auto results = context.getResults();
    results.setError(seen.errnoOrZero());
    if (!seen) co_return;
    results.setRecord(bytes(encodeInode(seen->record)));
    results.setEmpty(seen->empty);
    auto acls = results.initAcls(seen->acls.size());
    for (size_t i = 0; i < seen->acls.size(); ++i) {
      acls[i].setName(seen->acls[i].first.c_str());
      acls[i].setValue(bytes(seen->acls[i].second));
    }
  }

  kj::Promise<void> seeNames(SeeNamesContext context) override {
    auto params = context.getParams();
    auto names =
        co_await participant_.seeNames({params.getDirectory()}, params.getFirst(), params.getEnd());
    auto results = context.getResults();
    results.setError(names.errnoOrZero());
    if (!names) co_return;
    results.setRecord(bytes(encodeInode(names->directory)));
    results.setEnd(names->end);
    auto entries = results.initEntries(names->entries.size());
    for (size_t i = 0; i < names->entries.size(); ++i) {
      entries[i].setKey(bytes(names->entries[i].first));
      entries[i].setRecord(bytes(names->entries[i].second));
    }
  }

  kj::Promise<void> ascend(AscendContext context) override {
    auto params = context.getParams();
    auto ascent = co_await participant_.ascend({params.getDirectory()}, {params.getWanted()});
    auto results = context.getResults();
    results.setError(ascent.errnoOrZero());
    if (!ascent) co_return;
    results.setFound(ascent->found);
    results.setAbove(ascent->above.value);
  }

  kj::Promise<void> path(PathContext context) override {
    auto params = context.getParams();
    NamePlace at{{params.getDirectory()}, EntryPlace::fromCookie(params.getPlace())};
    auto way = co_await participant_.path(at, {params.getRoot()});
    auto results = context.getResults();
    results.setError(way.errnoOrZero());
    if (!way) co_return;
    results.setName(way->name.c_str());
    results.setPath(way->path.c_str());
  }

  kj::Promise<void> unknownOf(UnknownOfContext context) override {
    auto unknown = co_await participant_.unknownOf(decode(context.getParams().getNames()));
    encode(unknown, context.getResults().initUnknown(unknown.size()));
  }

  kj::Promise<void> newInode(NewInodeContext context) override {
    auto inode = co_await participant_.newInode();
    context.getResults().setInode(inode.value);
  }

  kj::Promise<void> prepare(PrepareContext context) override {
    auto params = context.getParams();
    auto command = decodeCommand(text(params.getParts()));
    auto* promise = std::get_if<PrepareOp>(&command.op);
    KJ_REQUIRE(promise != nullptr && promise->transaction == params.getTransaction(),
               "the command is not the prepare command of this transaction");
    auto transaction = promise->transaction;
    auto made = co_await participant_.prepare(transaction, std::move(promise->parts));
    context.getResults().setError(made.errnoOrZero());
  }

  kj::Promise<void> settle(SettleContext context) override {
    auto params = context.getParams();
    co_await participant_.settle(params.getTransaction(), params.getDecided());
  }

  kj::Promise<void> fate(FateContext context) override {
    auto params = context.getParams();
    auto fate = co_await participant_.fate(params.getTransaction(), params.getMdt());
    context.getResults().setFate(static_cast<rpc::Fate>(fate));
  }

  kj::Promise<void> limitedQuotas(LimitedQuotasContext context) override {
    auto params = context.getParams();
    auto kind = decode(static_cast<rpc::QuotaKind>(params.getKind()));
    auto quotas = co_await participant_.limitedQuotas({kind, params.getId()});
    encode(quotas, context.getResults().initQuotas(quotas.size()));
  }

  kj::Promise<void> introduce(IntroduceContext context) override {
    auto params = context.getParams();
    const auto identity = decodeFileSystemId(params.getIdentity());
    context.getResults().setRefusal(mdts_.admit(params.getMdt(), identity, "another server"));
    return kj::READY_NOW;
  }

  kj::Promise<void> receiveTotals(ReceiveTotalsContext context) override {
    auto command = decodeCommand(text(context.getParams().getCommand()));
    auto* op = std::get_if<ReceiveTotalsOp>(&command.op);
    KJ_REQUIRE(op != nullptr && op->shares.size() <= kTotalsPerCommandMax,
               "the command is not a page of directory totals");
    const auto receipt = co_await totals_.receiveTotals(std::move(*op));
    auto results = context.getResults();
    results.setError(receipt.errnoOrZero());
    if (!receipt) co_return;
    results.setComplete(receipt->isComplete);
    results.setDigest(receipt->digest);
  }

  kj::Promise<void> totalsStatus(TotalsStatusContext context) override {
    const auto status = co_await totals_.totalsStatus(context.getParams().getVerifies());
    auto results = context.getResults();
    results.setCounted(status.isCounted);
    results.setBalance(status.balance);
    auto awaited = results.initAwaited(status.awaited.size());
    for (size_t i = 0; i < status.awaited.size(); ++i) awaited.set(i, status.awaited[i].value);
  }

  kj::Promise<void> walkTrash(WalkTrashContext context) override {
    const auto result =
        co_await trash_.walkTrash(decodeTrashWalkPart(text(context.getParams().getPart())));
    context.getResults().setError(result.errnoOrZero());
    if (result) context.getResults().setResult(bytes(encodeTrashWalkResult(*result)));
  }

  kj::Promise<void> seeKept(SeeKeptContext context) override {
    const auto facts = co_await trash_.seeKept({context.getParams().getInode()});
    context.getResults().setKept(bytes(encodeKeptFacts(facts)));
  }

  kj::Promise<void> purgeTrash(PurgeTrashContext context) override {
    auto command = decodeCommand(text(context.getParams().getCommand()));
    auto* op = std::get_if<TrashOp>(&command.op);
    const auto purges = [](const TrashAction& each) {
      return each.kind <= TrashAction::kPurgeIfEmpty;
    };
    KJ_REQUIRE(op != nullptr && std::ranges::all_of(op->actions, purges),
               "the command is not a purge");
    const Status purged = co_await trash_.purgeTrash(std::move(*op));
    context.getResults().setError(purged.errnoOrZero());
  }

  kj::Promise<void> bypassesTrash(BypassesTrashContext context) override {
    const auto params = context.getParams();
    const bool bypasses = co_await trash_.bypassesTrash({params.getDirectory()}, params.getHash());
    context.getResults().setBypasses(bypasses);
  }

  kj::Promise<void> trashTotals(TrashTotalsContext context) override {
    const auto totals = co_await trashSpace_.trashTotals();
    context.getResults().setTotals(bytes(encodeTrashTotals(totals)));
  }

  kj::Promise<void> trashShares(TrashSharesContext context) override {
    const auto listed = context.getParams().getOsts();
    KJ_REQUIRE(listed.size() <= kShortOstsAtOnce, "too many OSTs in one request", listed.size());
    std::vector<uint32_t> osts;
    for (const uint32_t ost : listed) osts.push_back(ost);
    const auto shares = co_await trashSpace_.trashShares(std::move(osts));
    context.getResults().setShares(bytes(encodeTrashShares(shares)));
  }

 private:
  MdtTable& mdts_;
  Participant& participant_;
  TotalsPeer& totals_;
  TrashPeer& trash_;
  TrashSpacePeer& trashSpace_;
};

}  // namespace

rpc::MdtPeer::Client makePeerRpc(LeadershipPtr leader, MdtTable& mdts, Participant& participant,
                                 TotalsPeer& totals, TrashPeer& trash, TrashSpacePeer& trashSpace) {
  return kj::heap<PeerRpc>(std::move(leader), mdts, participant, totals, trash, trashSpace);
}

}  // namespace trainfs::mds
