#include "client/ops/tree_ops.h"

#include <kj/debug.h>

#include <utility>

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
                           reply.getChanges(), reply.getDigest()}};
  KJ_REQUIRE(page.cursor.size() <= kTreeCursorBytesMax && page.skipped.size() <= kTreePathBytesMax,
             "the cursor or the path is too long");
  for (const auto record : reply.getUnsynced()) page.unsynced.push_back(toString(record));
  return page;
}

void syncTreePage(const CallPtr& call, TreePage page, const Answer<TreePage>& answer) {
  std::vector<ObjectRef> objects;
  for (const auto& record : std::exchange(page.unsynced, {})) {
    const auto layout = striping::decodeLayout(record);
    if (!layout) return answer(Errno(EIO));
    for (const auto& placed : striping::objectsOf(layout->source, *layout, true))
      objects.push_back({placed.object, placed.chain});
  }
  if (objects.empty()) return answer(std::move(page));
  call->client().data().sync(std::move(objects),
                             [page = std::move(page), answer](const Result<Verifiers>& synced) {
                               answer(synced ? Result<TreePage>(page) : synced.error());
                             });
}

}  // namespace

void stepThroughTree(const CallPtr& call, TreeStep step, Answer<TreePage> answer) {
  const uint16_t mdt = step.target.birthMdt();
  for (const InodeId other : {step.source, step.links})
    if (other != kNoInode && other.birthMdt() != mdt) return answer(Errno(EXDEV));
  auto caller = call->identity().uid == 0 ? call->identity() : call->identityWithGroups();
  auto question = makeQuestion<TreePage>(
      MdsCallKind::kOther,
      [step = std::move(step), caller = std::move(caller)](rpc::Session::Client& session) {
        return sendTreeStep(session, step, caller);
      },
      [](const auto& reply) { return decodeTreePage(reply); },
      [call, answer = std::move(answer)](Result<TreePage> page) {
        if (!page) return answer(page.error());
        syncTreePage(call, *std::move(page), answer);
      });
  question->mdt = mdt;
  question->waits = true;  // for other clients
  auto& mds = call->client().mds();
  mds.hurry();  // a file whose close has not been reported would be skipped
  mds.call(std::move(question));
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
