#include <kj/debug.h>

#include <utility>

#include "drain.capnp.h"
#include "mds/cluster/chains/table.h"
#include "mds/maintenance/drain/drain_service.h"
#include "mds/replica/net/wire.h"
#include "mds/server/rpc/admin/admin_rpc.h"
#include "mds/server/rpc/leader_rpc.h"

namespace trainfs::mds {
namespace {

DrainService::Osts decodeOstSet(capnp::List<uint32_t>::Reader in) {
  KJ_REQUIRE(in.size() <= kSingleOstChains, "too many OSTs in one request", in.size());
  DrainService::Osts osts;
  for (const uint32_t ost : in) {
    KJ_REQUIRE(ost < kSingleOstChains, "invalid OST index", ost);
    osts.insert(ost);
  }
  return osts;
}

class DrainRpc final : public LeaderRpc<rpc::DrainService> {
 public:
  DrainRpc(LeadershipPtr leader, DrainService& drain)
      : LeaderRpc(std::move(leader)), drain_(drain) {}

  kj::Promise<void> moveMember(MoveMemberContext context) override {
    const auto in = context.getParams();
    return reply(context, drain_.moveMember({in.getChain()}, in.getFrom(), in.getTo()));
  }
  kj::Promise<void> drain(DrainContext context) override {
    const auto in = context.getParams();
    KJ_REQUIRE(in.getLoads().size() <= chains::kChainsMax + kPoolsMax + 1,
               "too many loads in one request");
    std::optional<DrainCensus> census;
    if (in.getMeasured()) census.emplace().addLoads(in);
    return reply(context, drain_.drain(decodeOstSet(in.getOsts()), std::move(census)));
  }
  kj::Promise<void> cancel(CancelContext context) override {
    return reply(context, drain_.cancel(decodeOstSet(context.getParams().getOsts())));
  }
  kj::Promise<void> scan(ScanContext context) override {
    const auto in = context.getParams();
    const auto cursor = in.getCursor().asChars();
    auto step = drain_.scan(decodeOstSet(in.getOsts()), in.getConfigVersion(),
                            std::string(cursor.begin(), cursor.size()), in.getSparesTrash());
    return step.then([context](const DrainService::Scanned& scanned) mutable {
      auto out = context.getResults();
      encodeRefusal(scanned.refusal, out);
      out.setNext(bytes(scanned.next));
      scanned.found.encodeLoads(out);
      auto uses = out.initUses(scanned.found.osts.size());
      uint32_t next = 0;
      for (const auto& [ost, use] : scanned.found.osts) {
        auto entry = uses[next++];
        entry.setOst(ost);
        entry.setFiles(use.files);
        entry.setBytes(use.bytes);
        entry.setPending(use.pending);
        entry.setKept(use.kept);
      }
    });
  }
  kj::Promise<void> remove(RemoveContext context) override {
    const auto in = context.getParams();
    KJ_REQUIRE(in.getScannedMdts().size() <= kMdtsMax, "too many MDTs in one request");
    std::set<uint16_t> mdts;
    for (const uint16_t mdt : in.getScannedMdts()) mdts.insert(mdt);
    return reply(context,
                 drain_.remove(decodeOstSet(in.getOsts()), in.getConfigVersion(), std::move(mdts)));
  }

 private:
  DrainService& drain_;
};

}  // namespace

capnp::Capability::Client makeDrainService(LeadershipPtr leader, DrainService& drain) {
  return rpc::DrainService::Client(kj::heap<DrainRpc>(std::move(leader), drain));
}

}  // namespace trainfs::mds
