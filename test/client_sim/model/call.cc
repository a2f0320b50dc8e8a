#include "client_sim/model/call.h"

#include <array>
#include <cstring>
#include <utility>

namespace trainfs::client_sim {

Process::Call::Call(Process& process, Counted kind, std::vector<InodeId> inodes,
                    const std::string& name)
    : process_(process),
      mount_(process.node().facts()),
      kind_(kind),
      inodes_(std::move(inodes)),
      isDoomed_(process.caller_.isKilled || mount_.troubleAt == kNever) {
  std::erase(inodes_, kNoInode);
  trace("n%d p%d %s %lx/%s %lx ... [%lu]", mount_.node, process.caller_.pid, kind.name,
        inodes_.front().value, name.c_str(), inodes_.back().value, begunAt);
}

Change& Process::Call::change(const Fact& fact, uint64_t value) {
  return *changes_.emplace_back(&process_.model_.begin(process_.caller_, fact, value));
}

bool Process::Call::namesRemovedInode() const {
  return std::ranges::any_of(inodes_,
                             [this](InodeId id) { return mount_.cluster.servers.isRemoved(id); });
}

bool Process::Call::hasCause() const {
  if (error_ == EINTR) return process_.caller_.isKilled || mount_.troubleAt == kNever;
  // A file stays for those that have it open.
  if (kind_.index == Counted("read").index && error_ != EIO) return mount_.mayHaveLost(0);
  if (error_ == ESTALE || error_ == ENOENT)
    return namesRemovedInode() || mount_.mayHaveLost(begunAt);
  if (error_ != EIO) return false;
  // The MDS fails a rename of what another client may have lost changes in.
  const bool renames =
      kind_.index == Counted("rename").index || kind_.index == Counted("exchange").index;
  if (renames && process_.model_.hasAnyMountLost()) return true;
  if (mount_.crashedAt > begunAt || mount_.mayHaveLost(0)) return true;
  constexpr std::array<Counted, 5> kCopies{"create", "mkdir", "symlink", "open", "truncate"};
  return std::ranges::count(kCopies, kind_.index, &Counted::index) != 0 &&
         std::exchange(process_.isCopyRefused_, false);
}

bool Process::Call::end(int error, std::initializer_list<int> expected, Return returns) {
  using enum Change::State;
  error_ = error;
  Node& node = process_.node();
  const bool isUndisturbed = mount_.crashedAt < begunAt && !mount_.mayHaveLost(begunAt);
  const bool isEarly =
      returns != Return::kWhenStored &&
      (returns == Return::kMaybeQueued ? node.hasQueuedChanges() : node.hasBufferedWrites());
  isStored_ = returns == Return::kWhenStored || (isUndisturbed && !isEarly);
  const char* result = error == 0 ? "ok" : strerrorname_np(error);
  trace("n%d p%d %s %lx: %s%s", mount_.node, process_.caller_.pid, kind_.name,
        inodes_.front().value, result, isEarly ? ", early" : "");
  const bool isExpected = std::ranges::count(expected, error) != 0;
  if (error != 0 && !isExpected && !hasCause())
    fail("no cause: %s fails with %s for p%d, inode %lx", kind_.name, result, process_.caller_.pid,
         inodes_.front().value);

  // A call that reports a loss has no effect, but a failed write or truncation may have.
  for (Change* change : changes_) {
    const bool mayHaveEffect = error == EINTR || !isUndisturbed || change->fact.kind >= Fact::kCell;
    if (error == 0) {
      change->state = isStored_ ? kStored : kAcknowledged;
      change->endedAt = moment();
    } else if (isDoomed_ || isExpected || !mayHaveEffect) {
      change->state = kRefused;
    }
  }
  if (isDoomed_) return false;
  process_.model_.checkPublications();
  if (error == 0) count(kind_);
  if (error == 0 && isEarly) count("early-return");
  count("calls");
  ++process_.job_.calls;
  process_.job_.afterCall(node);
  return error == 0;
}

void Process::Call::noteTouched() {
  if (error_ != 0 || !isStored_) return;
  for (const InodeId inode : inodes_) process_.model_.noteTouched(inode, startTime_);
}

void Process::Call::mayReport(Model::Row row, const Model::Scope& scope) {
  if (error_ == EIO) process_.model_.report(process_.caller_, row, scope);
}

void Process::Call::buildsOn(Model::Row row, const Model::Scope& scope) {
  mayReport(row, scope);
  if (error_ == 0) process_.model_.confirm(process_.caller_, row, begunAt, scope);
}

void Process::Call::publishes(const Change& entry, InodeId inode, const Model::Scope& scope) {
  if (error_ != 0 || isStored_) return buildsOn(Model::Row::kRename, scope);
  buildsOn(Model::Row::kRename,
           [&](const Change& change) { return change.fact.kind >= Fact::kCell && scope(change); });
  process_.model_.expectPublication(entry, inode, begunAt, scope);
}

// A queued change is lost together with the earlier ones of its session.
void Process::Call::buildsOnEntriesOf(InodeId directory) {
  const Moment replacedAt = mount_.sessions.at(directory.birthMdt()).replacedAt;
  buildsOn(Model::Row::kChange, [&](const Change& change) {
    if (change.fact.inode != directory) return false;
    if (error_ != 0) return true;
    return change.fact.kind == Fact::kEntry &&
           (isStored_ || (change.endedAt < replacedAt && replacedAt < begunAt));
  });
}

}  // namespace trainfs::client_sim
