#include "client/file/layout_calls.h"

#include <kj/debug.h>

#include <memory>

#include "client/mds/mds_question.h"
#include "client/mds/mds_wire.h"
#include "striping/layout_record.h"

namespace trainfs::client {
namespace {

// These calls can wait for other clients, so they take no request slot.
template <typename T, typename Ask, typename Decode>
void askAboutLayout(MdsClient& mds, InodeId inode, Ask ask, Decode decode, Answer<T> answer) {
  mds.afterLocalChanges(inode,
                        [&mds, inode, ask = std::move(ask), decode, answer = std::move(answer)] {
                          auto call = makeQuestion<T>(MdsCallKind::kOther, ask, decode, answer);
                          call->mdt = inode.birthMdt();
                          call->waits = true;
                          mds.call(std::move(call));
                        });
}

using SessionRpc = rpc::Session::Client;

// Hides the error from Question, which would drop the message that comes with it.
struct MoveReply {
  MoveState state;
};

MoveReply decodeMove(const auto& reply) {
  MoveState state{.error = reply.getError(), .message = reply.getMessage().cStr()};
  if (state.error != 0) return {std::move(state)};
  const auto move = reply.getMove();
  state.source = decodeNode(move.getSource());
  auto target = striping::decodeLayout(toString(move.getTarget()));
  if (!target || !state.source.layout) return {{EIO, "malformed reply from the MDS"}};
  state.target = *std::move(target);
  state.written = move.getWritten();
  state.pause = move.getPause();
  state.clonable = move.getClonable();
  return {std::move(state)};
}

template <typename Send>
void askAboutMove(MdsClient& mds, InodeId inode, Send send, Answer<MoveState> answer) {
  askAboutLayout<MoveState>(
      mds, inode,
      [send = std::move(send)](SessionRpc& session) {
        return send(session).then([](auto&& reply) { return decodeMove(reply); });
      },
      [](MoveReply& reply) { return std::move(reply.state); }, std::move(answer));
}

}  // namespace

void beginMove(MdsClient& mds, MoveStart start, Answer<MoveState> answer) {
  const InodeId inode = start.id.inode;
  auto send = [start = std::move(start)](SessionRpc& session) {
    auto call = session.beginMoveRequest();
    auto request = call.initRequest();
    request.setInode(start.id.inode.value);
    request.setToken(start.id.token);
    const auto record = striping::encodeLayout(start.target);
    request.setLayout(kj::arrayPtr(record.data(), record.size()).asBytes());
    request.setNode(start.node.c_str());
    request.setRack(start.rack.c_str());
    request.setIfGeneration(start.ifGeneration);
    request.setDryRun(start.dryRun);
    request.setUnshare(start.unshare);
    request.setSameChains(start.sameChains);
    request.setByAdministrator(start.byAdministrator);
    request.setDataFragments(start.encodeAs.data);
    request.setParityFragments(start.encodeAs.parity);
    request.setWithoutClones(!start.withClones);
    return call.send();
  };
  askAboutMove(mds, inode, std::move(send), std::move(answer));
}

void continueMove(MdsClient& mds, MoveId id, MoveWriters writers, Answer<MoveState> answer) {
  const auto send = about(id.inode, &SessionRpc::continueMoveRequest, [=](auto& request) {
    request.setToken(id.token);
    request.setPause(writers != MoveWriters::kContinue);
    request.setBlock(writers == MoveWriters::kBlock);
  });
  askAboutMove(mds, id.inode, send, std::move(answer));
}

void commitMove(MdsClient& mds, MoveId id, const MoveState& state, StripeList exists,
                MoveScope scope, Answer<Done> answer) {
  auto fill = [id, scope, generation = state.target.generation, pause = state.pause,
               exists = std::move(exists)](auto& request) {
    request.setToken(id.token);
    request.setGeneration(generation);
    request.setPause(pause);
    request.setWithClones(scope.withClones);
    request.setByAdministrator(scope.byAdministrator);
    auto list = request.initExists(exists.size());
    for (size_t i = 0; i < exists.size(); ++i) {
      list[i].setComponent(exists[i].first);
      list[i].setStripe(exists[i].second);
    }
  };
  auto ask = about(id.inode, &SessionRpc::commitMoveRequest, std::move(fill));
  askAboutLayout<Done>(mds, id.inode, std::move(ask), kNoResult, std::move(answer));
}

void endMove(MdsClient& mds, MoveId id, Answer<Done> answer) {
  const auto ask = about(id.inode, &SessionRpc::endMoveRequest,
                         [=](auto& request) { request.setToken(id.token); });
  askAboutLayout<Done>(mds, id.inode, ask, kNoResult, std::move(answer));
}

void currentLayout(MdsClient& mds, InodeId inode, Answer<Node> answer, bool unshare) {
  const auto ask = about(inode, &SessionRpc::currentLayoutRequest,
                         [=](auto& request) { request.setUnshare(unshare); });
  askAboutLayout<Node>(mds, inode, ask, kNodeResult, std::move(answer));
}

void cloneFile(MdsClient& mds, FileClone clone, Answer<Node> answer) {
  auto ask = [clone](SessionRpc& session) {
    auto request = session.cloneFileRequest();
    request.setSource(clone.source.value);
    request.setTarget(clone.target.value);
    request.setSettings(clone.settings);
    request.setSeal(clone.seal);
    encodeIdentity(clone.caller, request.initIdentity());
    return request.send();
  };
  mds.afterLocalChanges(clone.source, [&mds, target = clone.target, ask, answer] {
    askAboutLayout<Node>(mds, target, ask, kNodeResult, answer);
  });
}

void extendLayout(MdsClient& mds, ObjectId object, uint64_t endBytes, std::vector<ChainId> full,
                  Answer<Done> answer) {
  const auto ask = about(object.inode, &SessionRpc::extendLayoutRequest, [=](auto& request) {
    request.setGeneration(object.generation);
    request.setComponent(object.component);
    request.setEndBytes(endBytes);
    auto list = request.initFull(full.size());
    for (size_t i = 0; i < full.size(); ++i) list.set(i, full[i].value);
  });
  askAboutLayout<Done>(mds, object.inode, ask, kNoResult, std::move(answer));
}

void announceBufferedWrites(MdsClient& mds, uint16_t mdt, Answer<Done> answer) {
  const auto ask = [](SessionRpc& session) { return session.bufferWritesRequest().send(); };
  auto call = makeQuestion<Done>(MdsCallKind::kOther, ask, kNoResult, std::move(answer));
  call->mdt = mdt;
  mds.call(std::move(call));
}

}  // namespace trainfs::client
