#include "client/ops/tree_ops.h"

#include <kj/debug.h>

#include <atomic>
#include <memory>
#include <utility>

#include "client/dirops/async_dirops.h"
#include "client/mds/mds_question.h"
#include "client/mds/mds_wire.h"
#include "striping/layout.h"
#include "striping/layout_record.h"

namespace trainfs::client::ops {
namespace {

auto sendTreeStep(rpc::Session::Client& session, const TreeStep& step, const Identity& caller) {
  auto request = session.treeStepRequest();
  request.setWork(static_cast<uint8_t>(step.work));
  request.setOptions(step.options);
  request.setSource(step.source.value);
  request.setTarget(step.target.value);
  request.setLinks(step.links.value);
  request.setPassedOver(step.passedOver.value);
  request.initMtime().setSeconds(step.mtime.seconds);
  request.getMtime().setNanoseconds(step.mtime.nanoseconds);
  request.setCursor(kj::arrayPtr(step.cursor.data(), step.cursor.size()).asBytes());
  encodeIdentity(caller, request.initIdentity());
  return request.send();
}

TreePage decodeTreePage(rpc::Session::TreeStepResults::Reader reply) {
  TreePage page{.cursor = toString(reply.getCursor()),
                .skipped = toString(reply.getSkipped()),
                .totals = {reply.getEntries(), reply.getFiles(), reply.getBytes(),
                           reply.getChanges(), reply.getDigest()},
                .released = reply.getReleased()};
  KJ_REQUIRE(page.cursor.size() <= kTreeCursorBytesMax && page.skipped.size() <= kTreePathBytesMax,
             "the cursor or the path is too long");
  for (const auto record : reply.getUnsynced()) page.unsynced.push_back(toString(record));
  return page;
}

// Takes several steps in a row, so that the OSSs sync the files of one page while the MDS handles
// the next. It answers once all these files are durable.
class TreeStepRun : public std::enable_shared_from_this<TreeStepRun> {
 public:
  TreeStepRun(CallPtr call, TreeStep step, Answer<TreePage> answer)
      : call_(std::move(call)),
        caller_(call_->identity().uid == 0 ? call_->identity() : call_->identityWithGroups()),
        step_(std::move(step)),
        answer_(std::move(answer)) {
    if (step_.work == TreeWork::kRemove) caller_.removal = call_->removalNumber();
  }

  void takeStep() {
    auto question = makeQuestion<TreePage>(
        MdsCallKind::kOther,
        [step = step_, caller = caller_](rpc::Session::Client& session) {
          return sendTreeStep(session, step, caller);
        },
        [](const auto& reply) { return decodeTreePage(reply); },
        [self = shared_from_this()](Result<TreePage> page) { self->onPage(std::move(page)); });
    question->mdt = step_.target.birthMdt();
    question->waits = true;  // for other clients
    auto& mds = call_->client().mds();
    mds.hurry();  // a file whose close has not been reported would be skipped
    mds.call(std::move(question));
  }

 private:
  static constexpr int kStepsMax = 16;

  void onPage(Result<TreePage> page) {
    // After a step that has succeeded, the caller gets its result, and repeats the failed one.
    if (!page) return finishPart(steps_ == 0 ? page.errnoOrZero() : 0);
    sum_.totals += page->totals;
    sum_.released |= page->released;
    sum_.skipped = std::move(page->skipped);
    sum_.cursor = step_.cursor = std::move(page->cursor);
    if (!sync(page->unsynced)) return finishPart(EIO);
    if (page->unsynced.empty() || sum_.cursor.empty() || !sum_.skipped.empty() ||
        ++steps_ == kStepsMax)
      return finishPart(0);
    takeStep();
  }

  // False: a layout is corrupt.
  bool sync(const std::vector<std::string>& layouts) {
    std::vector<ObjectRef> objects;
    for (const auto& record : layouts) {
      const auto layout = striping::decodeLayout(record);
      if (!layout) return false;
      for (const auto& placed : striping::objectsOf(layout->source, *layout, true))
        objects.push_back({placed.object, placed.chain});
    }
    if (objects.empty()) return true;
    ++parts_;
    call_->client().data().sync(std::move(objects),
                                [self = shared_from_this()](const Result<Verifiers>& synced) {
                                  self->finishPart(synced.errnoOrZero());
                                });
    return true;
  }

  void finishPart(int error) {
    if (error != 0) error_ = error;
    if (--parts_ != 0) return;
    answer_(error_ == 0 ? Result<TreePage>(std::move(sum_)) : Errno(error_));
  }

  const CallPtr call_;
  Identity caller_;
  TreeStep step_;
  const Answer<TreePage> answer_;
  TreePage sum_;
  int steps_ = 0;
  std::atomic<int> parts_ = 1;  // the series of steps, and each sync in flight
  std::atomic<int> error_ = 0;
};

}  // namespace

void stepThroughTree(const CallPtr& call, TreeStep step, Answer<TreePage> answer) {
  for (const InodeId other : {step.source, step.links})
    if (other != kNoInode && other.birthMdt() != step.target.birthMdt())
      return answer(Errno(EXDEV));
  // The MDS recalls the holds in the tree, but it may not have these directories yet.
  std::vector named{step.source, step.target, step.links};
  auto run = std::make_shared<TreeStepRun>(call, std::move(step), std::move(answer));
  auto* dirops = call->client().mds().asyncDirops();
  if (dirops == nullptr) return run->takeStep();
  dirops->queue().afterInodes(std::move(named), [run] { run->takeStep(); });
}

void revokeWriteGrants(const CallPtr& call, uint32_t mdt, Answer<Done> answer) {
  if (!call->client().knowsMdt(mdt)) return answer(Errno(EINVAL));
  auto question = makeQuestion<Done>(
      MdsCallKind::kOther,
      [](rpc::Session::Client& session) { return session.revokeWriteGrantsRequest().send(); },
      kNoResult, std::move(answer));
  question->mdt = mdt;
  question->waits = true;  // for the OSTs
  call->client().mds().call(std::move(question));
}

}  // namespace trainfs::client::ops
