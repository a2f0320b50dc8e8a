#include "mds/maintenance/relocation/move_wire.h"

#include <kj/debug.h>

#include <string_view>
#include <utility>
#include <vector>

#include "mds/maintenance/relocation/move_service.h"
#include "mds/replica/net/wire.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

constexpr size_t kLayoutObjectsMax = kComponentsMax * kStripesMax;

void reply(const MoveState& state, auto results) {
  results.setError(state.refusal.error);
  results.setMessage(state.refusal.message.c_str());
  if (state.refusal.error != 0) return;
  auto move = results.initMove();
  encode(state.source, move.initSource());
  move.setTarget(bytes(striping::encodeLayout(state.target)));
  move.setWritten(state.written);
  move.setPause(state.pause);
  move.setClonable(state.clonable);
}

MoveId idIn(auto params, SessionId session) {
  return {{params.getInode()}, session, params.getToken()};
}

}  // namespace

kj::Promise<void> serve(MoveService& moves, SessionId session, BeginMoveCall call,
                        bool isUnrestricted) {
  const auto in = call.getParams().getRequest();
  const auto record = in.getLayout().asChars();
  auto target = striping::decodeLayout({record.begin(), record.size()});
  if (!target || target->released)
    co_return reply({.refusal = {EINVAL, "invalid layout"}}, call.getResults());
  MoveRequest request{.id = idIn(in, session),
                      .target = *std::move(target),
                      .node = in.getNode().cStr(),
                      .rack = in.getRack().cStr(),
                      .ifGeneration = in.getIfGeneration(),
                      .dryRun = in.getDryRun(),
                      .unshare = in.getUnshare(),
                      .sameChains = in.getSameChains(),
                      .byAdministrator = isUnrestricted && in.getByAdministrator(),
                      .encodeAs = {in.getDataFragments(), in.getParityFragments()},
                      .withClones = isUnrestricted && !in.getWithoutClones()};
  const auto state = co_await moves.begin(std::move(request));
  reply(state, call.getResults());
}

kj::Promise<void> serve(MoveService& moves, SessionId session, ContinueMoveCall call) {
  const auto in = call.getParams();
  auto writers = MoveService::Writers::kContinue;
  if (in.getPause())
    writers = in.getBlock() ? MoveService::Writers::kBlock : MoveService::Writers::kPause;
  const auto state = co_await moves.advance(idIn(in, session), writers);
  reply(state, call.getResults());
}

kj::Promise<void> serve(MoveService& moves, SessionId session, CommitMoveCall call,
                        bool isUnrestricted) {
  const auto in = call.getParams();
  KJ_REQUIRE(in.getExists().size() <= kLayoutObjectsMax, "too many objects in a layout");
  MoveCommit request{.id = idIn(in, session),
                     .generation = in.getGeneration(),
                     .pause = in.getPause(),
                     .withClones = isUnrestricted && in.getWithClones(),
                     .byAdministrator = isUnrestricted && in.getByAdministrator()};
  for (const auto object : in.getExists())
    request.exists.emplace_back(object.getComponent(), object.getStripe());
  const int error = co_await moves.commit(std::move(request));
  call.getResults().setError(error);
}

kj::Promise<void> serve(MoveService& moves, SessionId session, EndMoveCall call) {
  const int error = co_await moves.end(idIn(call.getParams(), session));
  call.getResults().setError(error);
}

kj::Promise<void> serve(MoveService& moves, SessionId /*session*/, CurrentLayoutCall call) {
  const auto in = call.getParams();
  const auto node = co_await moves.currentLayout({in.getInode()}, in.getUnshare());
  call.getResults().setError(node.errnoOrZero());
  if (node) encode(*node, call.getResults().initNode());
}

kj::Promise<void> serve(MoveService& moves, SessionId session, CloneFileCall call,
                        const SessionAccess* access) {
  const auto in = call.getParams();
  CloneOp op{.source = {in.getSource()},
             .target = {in.getTarget()},
             .settings = in.getSettings(),
             .caller = decode(in.getIdentity()),
             .seal = in.getSeal()};
  if (access != nullptr) access->mapIdentity(op.caller);
  const auto node = co_await moves.clone(session, std::move(op));
  call.getResults().setError(node.errnoOrZero());
  if (node) encode(*node, call.getResults().initNode());
}

kj::Promise<void> serve(MoveService& moves, SessionId session, ExtendLayoutCall call) {
  const auto in = call.getParams();
  KJ_REQUIRE(in.getFull().size() <= kStripesMax, "too many chains in a component");
  Extension extension{.inode = {in.getInode()},
                      .session = session,
                      .generation = in.getGeneration(),
                      .component = in.getComponent(),
                      .endBytes = in.getEndBytes()};
  for (const uint32_t chain : in.getFull()) extension.full.push_back({chain});
  const int error = co_await moves.extend(std::move(extension));
  call.getResults().setError(error);
}

}  // namespace trainfs::mds
