#include "client/file/bucket_calls.h"

#include <kj/debug.h>

#include <utility>

#include "client/mds/mds_question.h"
#include "client/mds/mds_wire.h"

namespace trainfs::client {
namespace {

// Hides the error from Question, which would drop the fields that come with it.
template <typename Results>
struct WithOwnError {
  capnp::Response<Results> response;
  static int getError() { return 0; }
};

template <typename T, typename Ask, typename Decode>
void askAboutBucket(MdsClient& mds, uint16_t mdt, Ask ask, Decode decode, Answer<T> answer) {
  auto call = makeQuestion<T>(
      MdsCallKind::kOther,
      [ask = std::move(ask)](rpc::Session::Client& session) {
        return ask(session).then([]<typename Results>(capnp::Response<Results>&& response) {
          return WithOwnError<Results>{std::move(response)};
        });
      },
      [decode](const auto& reply) { return decode(reply.response); }, std::move(answer));
  call->mdt = mdt;
  call->waits = true;  // for an agent
  mds.call(std::move(call));
}

ArrivedPtr decodeArrived(rpc::ArrivedData::Reader in) {
  const Node fill = decodeNode(in.getFill());
  KJ_REQUIRE(fill.layout != nullptr && !fill.layout->released, "the unnamed file has no data");
  auto layout = std::make_shared<Layout>(*fill.layout);
  layout->source = fill.attributes.inode;
  ArrivedData arrived{std::move(layout), {}, toString(in.getDataOnMdt())};
  const auto numbers = in.getRanges();
  for (size_t i = 0; i + 1 < numbers.size(); i += 2)
    arrived.ranges.push_back({numbers[i], numbers[i + 1]});
  return std::make_shared<const ArrivedData>(std::move(arrived));
}

RestoreReply decodeRestoreReply(rpc::Session::RestoreResults::Reader results) {
  const bool isRestored = results.getError() == 0;
  RestoreReply reply{isRestored ? decodeNode(results.getNode()) : Node{}, results.getError(),
                     results.getMessage().cStr(), results.getTask()};
  const bool hasData = reply.layout != nullptr && !reply.layout->released;
  KJ_REQUIRE(!isRestored || hasData, "the restored file has no data");
  if (results.hasArrived()) {
    reply.arrived = decodeArrived(results.getArrived());
    reply.arrivedGrant = results.getArrived().getFill().getGrant();
  }
  return reply;
}

}  // namespace

void bucketCall(MdsClient& mds, uint16_t mdt, InodeId inode, Identity caller, std::string request,
                Answer<BucketReply> answer) {
  auto ask = [inode, caller = std::move(caller),
              message = std::move(request)](rpc::Session::Client& session) {
    auto call = session.bucketCallRequest();
    call.setInode(inode.value);
    encodeIdentity(caller, call.initIdentity());
    call.setRequest(kj::arrayPtr(message.data(), message.size()).asBytes());
    return call.send();
  };
  const auto decode = [](rpc::Session::BucketCallResults::Reader results) {
    return BucketReply{results.getError(), toString(results.getReply())};
  };
  askAboutBucket<BucketReply>(mds, mdt, std::move(ask), decode, std::move(answer));
}

void requestRestore(MdsClient& mds, InodeId inode, uint64_t task,
                    std::optional<uint64_t> offsetBytes, Answer<RestoreReply> answer) {
  auto ask = about(inode, &rpc::Session::Client::restoreRequest, [=](auto& request) {
    request.setTask(task);
    request.setWantsPart(offsetBytes.has_value());
    request.setOffsetBytes(offsetBytes.value_or(0));
  });
  askAboutBucket<RestoreReply>(mds, inode.birthMdt(), std::move(ask), decodeRestoreReply,
                               std::move(answer));
}

}  // namespace trainfs::client
