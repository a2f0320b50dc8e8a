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

constexpr auto kNoResult = [](const auto& /*reply*/) { return Done{}; };
constexpr auto kNodeResult = [](const auto& reply) { return decodeNode(reply.getNode()); };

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
  return {std::move(state)};
}

template <typename Send>
void askAboutMove(MdsClient& mds, InodeId inode, Send send, Answer<MoveState> answer) {
  askAboutLayout<MoveState>(
      mds, inode,
      [send = std::move(send)](rpc::Session::Client& session) {
        return send(session).then([](auto&& reply) { return decodeMove(reply); });
      },
      [](MoveReply& reply) { return std::move(reply.state); }, std::move(answer));
}

void setId(auto& request, MoveId id) {
  request.setInode(id.inode.value);
  request.setToken(id.token);
}

}  // namespace

void beginMove(MdsClient& mds, MoveStart start, Answer<MoveState> answer) {
  const InodeId inode = start.id.inode;
  auto send = [start = std::move(start)](rpc::Session::Client& session) {
    auto call = session.beginMoveRequest();
    auto request = call.initRequest();
    setId(request, start.id);
    const auto record = striping::encodeLayout(start.target);
    request.setLayout(kj::arrayPtr(record.data(), record.size()).asBytes());
    request.setNode(start.node.c_str());
    request.setRack(start.rack.c_str());
    request.setIfGeneration(start.ifGeneration);
    request.setDryRun(start.dryRun);
    return call.send();
  };
  askAboutMove(mds, inode, std::move(send), std::move(answer));
}

void continueMove(MdsClient& mds, MoveId id, MoveWriters writers, Answer<MoveState> answer) {
  const auto send = [id, writers](rpc::Session::Client& session) {
    auto request = session.continueMoveRequest();
    setId(request, id);
    request.setPause(writers != MoveWriters::kContinue);
    request.setBlock(writers == MoveWriters::kBlock);
    return request.send();
  };
  askAboutMove(mds, id.inode, send, std::move(answer));
}

void commitMove(MdsClient& mds, MoveId id, const MoveState& state, StripeList exists,
                bool withClones, Answer<Done> answer) {
  auto ask = [id, withClones, generation = state.target.generation, pause = state.pause,
              exists = std::move(exists)](rpc::Session::Client& session) {
    auto request = session.commitMoveRequest();
    setId(request, id);
    request.setGeneration(generation);
    request.setPause(pause);
    request.setWithClones(withClones);
    auto list = request.initExists(exists.size());
    for (size_t i = 0; i < exists.size(); ++i) {
      list[i].setComponent(exists[i].first);
      list[i].setStripe(exists[i].second);
    }
    return request.send();
  };
  askAboutLayout<Done>(mds, id.inode, std::move(ask), kNoResult, std::move(answer));
}

void endMove(MdsClient& mds, MoveId id, Answer<Done> answer) {
  const auto ask = [id](rpc::Session::Client& session) {
    auto request = session.endMoveRequest();
    setId(request, id);
    return request.send();
  };
  askAboutLayout<Done>(mds, id.inode, ask, kNoResult, std::move(answer));
}

void currentLayout(MdsClient& mds, InodeId inode, Answer<Node> answer, bool unshare) {
  const auto ask = [inode, unshare](rpc::Session::Client& session) {
    auto request = session.currentLayoutRequest();
    request.setInode(inode.value);
    request.setUnshare(unshare);
    return request.send();
  };
  askAboutLayout<Node>(mds, inode, ask, kNodeResult, std::move(answer));
}

void cloneFile(MdsClient& mds, FileClone clone, Answer<Node> answer) {
  auto ask = [clone](rpc::Session::Client& session) {
    auto request = session.cloneFileRequest();
    request.setSource(clone.source.value);
    request.setTarget(clone.target.value);
    request.setSettings(clone.settings);
    request.setSeal(clone.seal);
    auto identity = request.initIdentity();
    identity.setUid(clone.caller.uid);
    identity.setGid(clone.caller.gid);
    identity.setGroups(kj::arrayPtr(clone.caller.groups.data(), clone.caller.groups.size()));
    return request.send();
  };
  mds.afterLocalChanges(clone.source, [&mds, target = clone.target, ask, answer] {
    askAboutLayout<Node>(mds, target, ask, kNodeResult, answer);
  });
}

void extendLayout(MdsClient& mds, ObjectId object, uint64_t endBytes, std::vector<ChainId> full,
                  Answer<Done> answer) {
  auto ask = [object, endBytes, full = std::move(full)](rpc::Session::Client& session) {
    auto request = session.extendLayoutRequest();
    request.setInode(object.inode.value);
    request.setGeneration(object.generation);
    request.setComponent(object.component);
    request.setEndBytes(endBytes);
    auto list = request.initFull(full.size());
    for (size_t i = 0; i < full.size(); ++i) list.set(i, full[i].value);
    return request.send();
  };
  askAboutLayout<Done>(mds, object.inode, std::move(ask), kNoResult, std::move(answer));
}

}  // namespace trainfs::client
