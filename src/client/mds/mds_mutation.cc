#include "client/mds/mds_mutation.h"

#include "client/mds/mds_question.h"
#include "client/mds/mds_wire.h"

namespace trainfs::client {

namespace {

struct PlaceOf {
  Place operator()(const AccessedOp& op) { return {op.files.front().inode}; }  // all of one MDT
  Place operator()(const auto& op) {
    if constexpr (requires { op.parent; })
      return {op.parent, op.name};
    else
      return {op.inode};
  }
};

MdsCallKind kindOf(const Operation& op) {
  static_assert(std::variant_size_v<Operation> == static_cast<size_t>(MdsCallKind::kLookup));
  return static_cast<MdsCallKind>(op.index());
}

}  // namespace

std::vector<InodeId> inodesOf(const Operation& operation) {
  std::vector<InodeId> inodes;
  std::visit(
      [&](auto& op) {
        if constexpr (requires { op.inode; }) inodes.push_back(op.inode);
        if constexpr (requires { op.parent; }) inodes.push_back(op.parent);
        if constexpr (requires { op.newParent; }) inodes.push_back(op.newParent);
        if constexpr (requires { op.files; })
          for (auto& file : op.files) inodes.push_back(file.inode);
      },
      operation);
  return inodes;
}

Place placeOf(const Operation& op) {
  return std::visit(PlaceOf{}, op);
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
  encodeOperation(change_.op, request.initOp());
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
