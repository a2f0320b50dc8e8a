#include "mds/server/service/rename_check.h"

#include <sys/stat.h>

#include <cerrno>
#include <utility>
#include <vector>

#include "mds/state/ops/state_machine.h"

namespace trainfs::mds {
namespace {

// A guarded file counts as a tree.
std::vector<InodeId> treesMovedBy(const View& view, const RenameOp& op,
                                  const RenameGuards& guards) {
  std::vector<InodeId> tops;
  const auto add = [&](const Result<Node>& node) {
    if (node && (S_ISDIR(node->attributes.mode) || guards.contains(node->attributes.inode)))
      tops.push_back(node->attributes.inode);
  };
  add(lookup(view, op.parent, op.name));
  if (op.exchange) add(lookup(view, op.newParent, op.newName));
  return tops;
}

kj::Promise<int> askMdtsOfTrees(const Participant::Peers& peers, Session& session,
                                const ChangeRequest& request, std::vector<InodeId> tops) {
  int error = 0;
  for (const InodeId top : tops) {
    const Status status =
        co_await peers(top.birthMdt()).checkRename(top, session.id, session.clientName);
    if (status.errnoOrZero() == kPlanAnew) co_return kPlanAnew;
    if (status.errnoOrZero() != EIO) continue;
    error = EIO;
    session.refusedRenames[request.slot] = request.sequence;
  }
  co_return error;
}

}  // namespace

std::optional<kj::Promise<int>> checkRenamedTrees(const Operations::Parts& parts, Session& session,
                                                  const ChangeRequest& request) {
  const auto* rename = std::get_if<RenameOp>(&request.op);
  if (rename == nullptr) return std::nullopt;
  const auto refused = session.refusedRenames.find(request.slot);
  if (refused != session.refusedRenames.end() && refused->second == request.sequence)
    return kj::Promise<int>(EIO);
  auto& holds = parts.leases.holds();
  if (holds.empty() && holds.guards().empty() && !parts.mdts.several()) return std::nullopt;
  auto tops = treesMovedBy(*parts.store.snapshot(), *rename, holds.guards());
  const Command command{.session = session.id, .slot = request.slot, .sequence = request.sequence};
  if (tops.empty() || isRepeated(command, *parts.store.snapshot())) return std::nullopt;
  return askMdtsOfTrees(parts.participant.peers(), session, request, std::move(tops));
}

}  // namespace trainfs::mds
