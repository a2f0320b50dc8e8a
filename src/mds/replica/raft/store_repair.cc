#include "mds/replica/raft/store_repair.h"

#include <kj/debug.h>

#include <algorithm>
#include <utility>

#include "mds/replica/log/generation.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/replica/raft/store_copy.h"
#include "mds/state/namespace/namespace.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

StoreRepair::StoreRepair(const Network& network, ReplicaIdentity identity, std::string directory,
                         JournalOptions options, ReplicaGroup group)
    : network_(network),
      directory_(std::move(directory)),
      storeDirectory_(directory_ + "/mdt"),
      options_(std::move(options)),
      group_(std::move(group)),
      identity_(std::move(identity)) {
  // The keeper knows no generation if the store has not opened.
  identity_.keeper->admitTerm(firstTermOf(group_.generation));
  (void)kj::runCatchingExceptions([&] {
    if (const auto checkpoint = CheckpointFile(storeDirectory_).load()) vote_ = checkpoint->vote;
  });
}

kj::Promise<void> StoreRepair::run() {
  for (;;) {
    auto source = co_await findSource();
    const auto begun = network_.timer.now();
    try {
      if (source) co_return co_await copyFrom(*std::move(source));
    } catch (const kj::Exception& exception) {
      setProgress("the copy has failed and will be repeated: " + words(exception));
      discardCopy(directory_);
    }
    // A copy that fails again and again must take little of its source's time.
    const kj::Duration pause = 1 * kj::SECONDS + 4 * (network_.timer.now() - begun);
    co_await network_.timer.afterDelay(std::min<kj::Duration>(pause, 1 * kj::MINUTES));
  }
}

// Only a leader is sure to have all that this replica has acknowledged. Any other replica will do
// if this one's own log continues its store. They can then elect a leader together.
kj::Promise<std::optional<StoreRepair::Source>> StoreRepair::findSource() {
  std::optional<Source> best;
  std::string failures;
  // The list grows by the replicas that have joined since the damage.
  Members members = group_.members;
  for (size_t i = 0; i < members.size(); ++i) {
    const Member member = members[i];
    if (member.id == identity_.self.id) continue;
    try {
      co_await network_.lookUp(member.address);
      auto connection = co_await connectToReplica(network_, identity_, member);
      const ServerGreeting greeting = connection->greeting;
      if (greeting.term != 0) co_return Source{member, kj::mv(connection)};
      for (const Member& other : co_await askMembers(network_, *connection))
        if (std::ranges::count(members, other) == 0) members.push_back(other);
      if (!best || greeting.appliedIndex > best->connection->greeting.appliedIndex)
        best = Source{member, kj::mv(connection)};
    } catch (const kj::Exception& exception) {
      failures += "; " + member.address + ": " + words(exception);
    }
  }
  if (best && !mayHaveForgotten() && readLogAfter(best->connection->greeting.appliedIndex))
    co_return std::move(best);
  setProgress("waiting for the other replicas to elect a leader" + failures);
  co_return std::nullopt;
}

kj::Promise<void> StoreRepair::copyFrom(Source source) {
  setProgress("copying the metadata of the replica at " + source.member.address);
  const uint64_t leaderTerm = source.connection->greeting.term;
  StoreDraft draft(directory_, options_.store);
  co_await fetchStore(network_, *source.connection, leaderTerm, draft.store());
  const LogPrefix copied = prefixOf(*draft.store().snapshot());
  if (std::ranges::count(copied.members, identity_.self.id, &Member::id) == 0) {
    setProgress("it is no longer a member; format it with mkfs.trainfs --mdt --replica");
    co_await kj::Promise<void>(kj::NEVER_DONE);
  }
  const auto tail = readLogAfter(copied.last.index);
  if (!tail || mayHaveForgotten()) {
    KJ_REQUIRE(leaderTerm != 0, "the log of this replica does not continue the copy");
    setReplicaMark(draft.path(), ReplicaMark::kIncomplete, true);
  }
  // After an entry that differs from the committed one, none was committed.
  if (tail && tail->termBefore == copied.last.term) {
    auto options = options_.log;
    options.segmentsMax = SIZE_MAX;  // no checkpoint frees any
    SegmentLog log(draft.path() + "/log", copied.last.index, options);
    log.append(copied.last.index + 1, tail->entries);
    log.sync();
  }
  Vote vote = vote_.value_or(Vote{});
  // A vote that it has forgotten can then not be given twice.
  if (leaderTerm != 0 && leaderTerm >= vote.term) vote = {leaderTerm, source.member.id};
  if (tail && !tail->entries.empty() && tail->entries.back().term > vote.term)
    vote = {tail->entries.back().term, identity_.self.id};
  draft.finish(vote, identity_.keeper->record());
  spdlog::warn("replaced the damaged metadata with a copy up to log entry {}", copied.last.index);
}

std::optional<StoreRepair::LogTail> StoreRepair::readLogAfter(uint64_t index) {
  auto options = options_.log;
  options.mayHaveLostEnd = [this](const std::string&) {
    setReplicaMark(storeDirectory_, ReplicaMark::kIncomplete, true);
  };
  std::optional<LogTail> result;
  (void)kj::runCatchingExceptions([&] {
    const SegmentLog log(storeDirectory_ + "/log", index, options);
    if (log.lastFoundIndex() == 0) return;
    LogTail tail;
    if (const size_t count = log.lastIndex() - index; count != 0) {
      const auto before = log.head(index);
      tail.entries = log.readRange(index + 1, count, SIZE_MAX);
      if (!before || tail.entries.size() != count) return;
      tail.termBefore = before->term;
    }
    result = std::move(tail);
  });
  return result;
}

bool StoreRepair::mayHaveForgotten() const {
  return !vote_ || hasReplicaMark(storeDirectory_, ReplicaMark::kIncomplete);
}

void StoreRepair::setProgress(std::string progress) {
  if (progress != progress_) spdlog::warn("repairing this replica: {}", progress);
  progress_ = std::move(progress);
}

}  // namespace trainfs::mds
