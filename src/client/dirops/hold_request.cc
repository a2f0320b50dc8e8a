#include "client/dirops/hold_request.h"

#include <kj/debug.h>

#include <utility>

#include "client/mds/mds_question.h"
#include "client/mds/mds_wire.h"

namespace trainfs::client {

std::unique_ptr<MdsCall> makeHoldRequest(const HoldWanted& wanted, Answer<NumberGrant> answer) {
  auto request = [wanted](rpc::Session::Client& session) {
    auto call = session.holdDirectoryRequest();
    call.setDirectory(wanted.directory.value);
    call.setUid(wanted.uid);
    call.setGid(wanted.gid);
    call.setNumbers(wanted.numbers);
    call.setWritesBehind(wanted.writesBehind);
    call.setIfAlone(wanted.ifAlone);
    return call.send();
  };
  auto decode = [wanted, askedAt = std::chrono::steady_clock::now()](auto& response) {
    NumberGrant grant{.first = {response.getFirst()},
                      .layouts = {},
                      .mdsTime = decodeTime(response.getNow()),
                      .askedAt = askedAt,
                      .allKinds = response.getAllKinds(),
                      .forSubdirectories = response.getForSubdirectories(),
                      .withRenames = response.getWithRenames(),
                      .room = response.getRoom()};
    const auto records = response.getLayouts();
    KJ_REQUIRE(records.size() <= wanted.numbers &&
                   (records.size() == 0 || onSameMdt(grant.first, wanted.directory)),
               "the MDS reserved other inode numbers than requested");
    for (auto record : records) {
      grant.layouts.push_back(sharedLayout(toString(record)));
      KJ_REQUIRE(grant.layouts.back() != nullptr, "the MDS sent a corrupt layout");
    }
    return grant;
  };
  auto call = makeQuestion<NumberGrant>(MdsCallKind::kHold, request, decode, std::move(answer));
  call->mdt = wanted.directory.birthMdt();
  call->waits = true;
  return call;
}

}  // namespace trainfs::client
