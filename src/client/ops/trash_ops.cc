#include "client/ops/trash_ops.h"

#include <kj/debug.h>

#include <cstdint>
#include <utility>

#include "client/dirops/async_dirops.h"
#include "client/mds/mds_question.h"
#include "client/mds/mds_wire.h"

namespace trainfs::client::ops {
namespace {

std::string takeTrashPage(rpc::Session::TrashStepResults::Reader reply) {
  KJ_REQUIRE(reply.getPage().size() <= kTrashMessageBytesMax, "a page of the trash is too long");
  return toString(reply.getPage());
}

void sendTrashStep(MdsClient& mds, const TrashStep& step, Answer<std::string> answer) {
  auto question = makeQuestion<std::string>(
      MdsCallKind::kOther,
      [step](rpc::Session::Client& session) {
        const std::string encoded = encodeTrashRequest(step.request);
        auto request = session.trashStepRequest();
        request.setVerb(static_cast<uint8_t>(step.verb));
        request.setAnchor(step.anchor.value);
        request.setRequest(kj::arrayPtr(encoded.data(), encoded.size()).asBytes());
        encodeIdentity(step.caller, request.initIdentity());
        return request.send();
      },
      [](const auto& reply) { return takeTrashPage(reply); }, std::move(answer));
  question->mdt = step.anchor.birthMdt();
  question->waits = true;  // for other clients and MDTs
  mds.call(std::move(question));
}

}  // namespace

// A listing recalls no hold, so it would miss the removals that this client has queued.
void stepThroughTrash(Client& client, const TrashStep& step, Answer<std::string> answer) {
  MdsClient& mds = client.mds();
  mds.hurry();  // until its last report, a closed file counts as being written
  AsyncDirops* dirops = mds.asyncDirops();
  if (dirops == nullptr || !step.request.cursor.empty())
    return sendTrashStep(mds, step, std::move(answer));
  dirops->queue().afterAll(
      [&mds, step, answer = std::move(answer)] { sendTrashStep(mds, step, answer); });
}

}  // namespace trainfs::client::ops
