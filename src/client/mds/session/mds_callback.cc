#include "client/mds/session/mds_callback.h"

#include <kj/debug.h>

#include "client/mds/mds_wire.h"

namespace trainfs::client {
namespace {

class MdsCallback final : public rpc::ClientCallback::Server {
 public:
  MdsCallback(CallbackTargets targets, MdsConnection& connection)
      : to_(targets), connection_(connection) {}

  kj::Promise<void> recall(RecallContext context) override {
    auto recalls = decodeRecalls(context.getParams().getRecalls());
    context.releaseParams();
    using Inodes = std::vector<InodeId>;
    auto paf = kj::newPromiseAndFulfiller<Inodes>();
    // Shared with this coroutine, so that a callback that is dropped does not end the recall.
    auto fulfiller = std::make_shared<kj::Own<kj::PromiseFulfiller<Inodes>>>(kj::mv(paf.fulfiller));
    auto begun = to_.leases.beginRecall();
    to_.events.recalled(to_.mdt, recalls, [&inbox = to_.inbox, fulfiller](Inodes forgotten) {
      inbox.post([fulfiller, forgotten = std::move(forgotten)]() mutable {
        (*fulfiller)->fulfill(std::move(forgotten));
      });
    });
    auto forgotten = co_await paf.promise;
    to_.leases.endRecall(recalls, begun);
    std::erase_if(forgotten, [&](InodeId inode) { return inode.birthMdt() != to_.mdt; });
    auto opens = to_.events.openAmong(forgotten);
    encodeOpens(opens, context.getResults().initOpens(opens.size()), to_.options.grants.get());
  }
  kj::Promise<void> written(WrittenContext context) override {
    InodeId inode{context.getParams().getInode()};
    wire::encodeReport(to_.events.written(inode), context.getResults().initReport());
    if (!to_.options.writesBack && !to_.events.hasBufferedWrites()) return kj::READY_NOW;
    if (to_.events.isWriteBackStuck(inode))
      return KJ_EXCEPTION(OVERLOADED, "buffered writes are waiting for an OST that is down");
    auto paf = kj::newPromiseAndFulfiller<bool>();
    to_.events.writeBack(inode, [done = fromAnyThread(kj::mv(paf.fulfiller))] { done(true); });
    return paf.promise.ignoreResult();
  }
  kj::Promise<void> tellWrites(TellWritesContext context) override {
    to_.events.tellWrites(InodeId{context.getParams().getInode()});
    return kj::READY_NOW;
  }
  kj::Promise<void> grown(GrownContext context) override {
    auto params = context.getParams();
    auto paf = kj::newPromiseAndFulfiller<bool>();
    to_.events.grown(InodeId{params.getInode()}, params.getSizeBytes(),
                     fromAnyThread(kj::mv(paf.fulfiller)));
    context.getResults().setWanted(co_await paf.promise);
  }
  kj::Promise<void> pauseWrites(PauseWritesContext context) override {
    auto params = context.getParams();
    auto paf = kj::newPromiseAndFulfiller<bool>();
    to_.events.pauseWrites(InodeId{params.getInode()}, params.getSync(),
                           fromAnyThread(kj::mv(paf.fulfiller)));
    context.getResults().setPaused(co_await paf.promise);
  }
  kj::Promise<void> uses(UsesContext context) override {
    const auto open = to_.events.uses(InodeId{context.getParams().getInode()});
    context.getResults().setWriting(open.writing);
    context.getResults().setExecuting(open.executing);
    return kj::READY_NOW;
  }
  kj::Promise<void> recallHold(RecallHoldContext context) override {
    to_.events.holdRecalled(InodeId{context.getParams().getDirectory()});
    return kj::READY_NOW;
  }
  kj::Promise<void> mapChanged(MapChangedContext context) override {
    to_.maps.takeMap(connection_, context.getParams().getMap());
    return kj::READY_NOW;
  }
  kj::Promise<void> mapUpdated(MapUpdatedContext context) override {
    return to_.maps.takeUpdate(connection_, context.getParams().getUpdate());
  }

 private:
  // To be called once. The fulfiller is used and destroyed on the MDS thread.
  std::function<void(bool)> fromAnyThread(kj::Own<kj::PromiseFulfiller<bool>> own) {
    auto shared = std::make_shared<kj::Own<kj::PromiseFulfiller<bool>>>(kj::mv(own));
    return [&inbox = to_.inbox, shared = std::move(shared)](bool value) {
      auto fulfiller = std::make_shared<kj::Own<kj::PromiseFulfiller<bool>>>(kj::mv(*shared));
      inbox.post([fulfiller = std::move(fulfiller), value] { (*fulfiller)->fulfill(bool{value}); });
    };
  }

  const CallbackTargets to_;
  MdsConnection& connection_;  // owns this object
};

}  // namespace

rpc::ClientCallback::Client makeMdsCallback(CallbackTargets targets, MdsConnection& connection) {
  return kj::heap<MdsCallback>(targets, connection);
}

}  // namespace trainfs::client
