#include "client/mds/mds_mutation.h"

#include "client/mds/mds_question.h"
#include "client/mds/mds_wire.h"

namespace trainfs::client {

namespace {

MdsCallKind kindOf(const Operation& op) {
  return static_cast<MdsCallKind>(op.index());
}

}  // namespace

std::vector<InodeId> inodesOf(const Operation& operation) {
  return footprintOf(operation).inodes();
}

Place placeOf(const Operation& op) {
  const Footprint footprint = footprintOf(op);
  if (const auto entries = footprint.entries(); !entries.empty())
    return {entries.front().directory, entries.front().name()};
  if (footprint.namesInode()) return {footprint.inode()};
  return {footprint.inodes().front()};  // all of one MDT
}

Mutation::Mutation(Change change, Answered answer)
    : MdsCall(kindOf(change.op)), change_(std::move(change)), answer_(std::move(answer)) {
  mutation = true;
  auto* create = std::get_if<CreateOp>(&change_.op);
  opens = create != nullptr && create->opening != Opening::kNot;
  auto* set = std::get_if<SetAttrOp>(&change_.op);
  truncates = set != nullptr && (set->mask & kCutObjects) != 0;
  if (kind != MdsCallKind::kAccessed) touched = inodesOf(change_.op);  // nothing waits for that
}

kj::Promise<void> Mutation::send(rpc::Session::Client& session, HeldLeases& leases) {
  auto request = session.executeRequest();
  request.setSlot(slot.number());
  request.setSequence(sequence);
  encodeIdentity(change_.identity, request.initIdentity());
  wire::encodeOperation(change_.op, request.initOp());
  bool resent = std::exchange(sent_, true);
  auto unanswered = kj::defer([&] { leases.noteUnanswered(change_.op); });
  auto response = co_await request.send();
  unanswered.cancel();
  auto reply = response.getReply();
  noteTimes(response, reply.getError());
  auto decode = [](rpc::Reply::Reader& reader) { return decodeOutcome(reader); };
  auto outcome = take(reply, decode);
  if (outcome) {
    outcome->resent = resent;
    leases.note(*outcome, change_.op);
  }
  answerOnce(std::move(outcome));
}

void Mutation::answerOnce(Result<Outcome> outcome) {
  if (auto answer = std::exchange(answer_, nullptr)) answer(std::move(outcome), change_);
}

}  // namespace trainfs::client
