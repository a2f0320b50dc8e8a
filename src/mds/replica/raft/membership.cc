#include "mds/replica/raft/membership.h"

#include <kj/debug.h>

#include <algorithm>
#include <cerrno>

#include "mds/replica/net/wire.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/replica/raft/replica_wire.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kReplicaTimeout = 3 * kj::SECONDS, kPause = 500 * kj::MILLISECONDS;
constexpr kj::Duration kHandOverTimeout = 10 * kj::SECONDS, kHandOverAgain = 1 * kj::SECONDS;
constexpr int kMissesMax = 20;  // pauses without an answer of a replica that is to be filled

const Member* find(const Members& members, ReplicaId id) {
  auto found = std::ranges::find(members, id, &Member::id);
  return found == members.end() ? nullptr : &*found;
}

size_t voters(const Members& members) {
  return std::ranges::count(members, Member::Role::kVoter, &Member::role);
}

// A script may add a replica right after starting it, before it listens.
kj::Promise<kj::Own<ReplicaConnection>> connectToStartingServer(const Network& network,
                                                                std::string address) {
  for (const auto end = network.timer.now() + kReplicaTimeout;;) {
    try {
      co_return co_await connectToServer(network, address);
    } catch (const kj::Exception& exception) {
      bool refused = exception.getType() == kj::Exception::Type::DISCONNECTED;
      if (!refused || network.timer.now() >= end) throw;
    }
    co_await network.timer.afterDelay(kPause);
  }
}

}  // namespace

Membership::Membership(const Network& network, Replica& replica, ReplicaIdentity identity)
    : network_(network),
      replica_(replica),
      identity_(std::move(identity)),
      tasks_(kj::heap<kj::TaskSet>(static_cast<kj::TaskSet::ErrorHandler&>(*this))) {}

void Membership::taskFailed(kj::Exception&& exception) {
  spdlog::warn("cannot update the address of a replica: {}", words(exception));
}

// ---- adding ----

kj::Promise<Membership::Answer> Membership::add(std::string address, LevelRefusal refusal) {
  if (changing_) co_return Answer{EBUSY, "another membership change of this MDT is in progress"};
  changing_ = true;
  KJ_DEFER(changing_ = false);
  Candidate candidate;
  try {
    candidate = co_await meet(address);
  } catch (const kj::Exception& exception) {
    co_return Answer{EHOSTUNREACH, address + ": " + words(exception)};
  }
  // Checked in the same step of the event loop that makes it a member, which an upgrade then sees.
  if (candidate.wrong.empty()) candidate.wrong = refusal(candidate.highestLevel);
  if (!candidate.wrong.empty()) co_return Answer{EINVAL, address + ": " + candidate.wrong};
  auto there = replica_.members();
  auto* known = find(there, candidate.member.id);
  if (known != nullptr && known->role == Member::Role::kVoter && known->address == address)
    co_return Answer{EEXIST, address + " is already a replica of this MDT"};
  try {
    if (known == nullptr) co_await setRole(candidate.member, Member::Role::kStandby);
    co_await fill(candidate.member);
    co_await setRole(candidate.member, Member::Role::kVoter);
  } catch (const kj::Exception& exception) {
    co_return Answer{EAGAIN, address + " is not a voter yet: " + words(exception)};
  }
  spdlog::info("the replica at {} has caught up and is now a voter", address);
  co_return Answer{};
}

kj::Promise<Membership::Candidate> Membership::meet(std::string address) {
  co_await network_.lookUp(address);
  auto& timer = network_.timer;
  auto connection = co_await connectToStartingServer(network_, address);
  auto response =
      co_await timer.timeoutAfter(kReplicaTimeout, connection->mds.replicasRequest().send());
  KJ_REQUIRE(response.getError() == 0, "it does not accept this server as privileged (root)");
  auto status = response.getStatus();
  Candidate candidate{.member = decode(status.getSelf())};
  candidate.member.address = address;
  candidate.highestLevel = connection->greeting.highestLevel;
  if (text(status.getFsname()) != identity_.fsname)
    candidate.wrong = "it belongs to file system " + std::string(text(status.getFsname()));
  else if (status.getMdtIndex() != identity_.mdtIndex)
    candidate.wrong = "it belongs to MDT " + std::to_string(status.getMdtIndex());
  else if (auto wrong = identityMismatch(identity_.keeper->own(), connection->greeting.identity);
           !wrong.empty())
    candidate.wrong = "it already holds metadata: " + wrong +
                      "; format an empty replica with mkfs.trainfs --replica";
  else if (status.getAppliedIndex() != 0 && !find(replica_.members(), candidate.member.id))
    candidate.wrong =
        "it already holds metadata; format an empty replica with mkfs.trainfs --replica";
  co_return candidate;
}

// Whether it has got a store. Rejects when it cannot be reached.
kj::Promise<bool> Membership::isFilled(Member member) {
  auto connection = co_await connectToServer(network_, member.address);
  auto& timer = network_.timer;
  auto response =
      co_await timer.timeoutAfter(kReplicaTimeout, connection->mds.replicasRequest().send());
  co_return response.getStatus().getAppliedIndex() != 0;
}

// While it copies the store it does not keep up with the log, however long that takes.
kj::Promise<void> Membership::fill(Member member) {
  for (int misses = 0;;) {
    kj::Maybe<kj::Exception> failure;
    try {
      if (co_await isFilled(member)) break;
      misses = 0;
    } catch (const kj::Exception& exception) {
      failure = kj::cp(exception);
    }
    KJ_IF_MAYBE (exception, failure)
      if (++misses == kMissesMax) kj::throwFatalException(kj::mv(*exception));
    co_await network_.timer.afterDelay(kPause);
  }
  KJ_REQUIRE(co_await replica_.caughtUp(member.id),
             "it cannot catch up with the log; try again under a lighter load");
}

kj::Promise<void> Membership::setRole(Member member, Member::Role role) {
  member.role = role;
  auto members = replica_.members();
  std::erase_if(members, [&](auto& one) { return one.id == member.id; });
  members.push_back(member);
  return replica_.changeMembers(std::move(members));
}

// ---- the other changes ----

kj::Promise<void> Membership::correctAddress(Member replica) {
  while (replica_.isServing()) {
    auto members = replica_.members();
    auto* known = find(members, replica.id);
    if (known == nullptr || known->address == replica.address) co_return;
    if (!changing_) {
      changing_ = true;
      KJ_DEFER(changing_ = false);
      spdlog::info("the replica at {} moved to {}", known->address, replica.address);
      co_await setRole(replica, known->role);
      co_return;
    }
    co_await network_.timer.afterDelay(kPause);
  }
}

kj::Promise<Membership::Answer> Membership::remove(ReplicaId replica) {
  if (changing_) co_return Answer{EBUSY, "another membership change of this MDT is in progress"};
  auto members = replica_.members();
  auto* known = find(members, replica);
  if (known == nullptr) co_return Answer{ENOENT, "this MDT has no such replica"};
  if (known->role == Member::Role::kVoter && voters(members) == 1)
    co_return Answer{EINVAL, "it is the only replica of this MDT"};
  if (replica == identity_.self.id)
    co_return Answer{EINVAL, "it is the leader; transfer leadership to another replica first"};
  changing_ = true;
  KJ_DEFER(changing_ = false);
  auto address = known->address;
  std::erase_if(members, [&](auto& one) { return one.id == replica; });
  if (!replica_.hears(members))
    co_return Answer{EBUSY,
                     "too few of the other replicas are reachable to form a quorum without it; "
                     "start them first"};
  try {
    co_await replica_.changeMembers(std::move(members));
  } catch (const kj::Exception& exception) {
    co_return Answer{EAGAIN, words(exception)};
  }
  spdlog::info("{} is no longer a replica of this MDT", address);
  co_return Answer{};
}

kj::Promise<Membership::Answer> Membership::handOver(ReplicaId to) {
  auto members = replica_.members();
  auto* known = find(members, to);
  if (to != 0 && (known == nullptr || known->role != Member::Role::kVoter))
    co_return Answer{ENOENT, "this MDT has no such voting replica"};
  if (to == identity_.self.id) co_return Answer{};
  auto& timer = network_.timer;
  const auto begin = timer.now();
  for (bool asked = false; replica_.isServing();) {
    // An election's time is all that it is given. If it needs that long, it is asked again.
    asked |= replica_.handOver(to);
    bool isOver = timer.now() - begin >= (asked ? kHandOverTimeout : kHandOverAgain);
    if (isOver && asked)
      co_return Answer{ETIMEDOUT, "the other replica did not take over as leader in time"};
    if (isOver)
      co_return Answer{
          EBUSY, to == 0 ? "no other replica is reachable" : known->address + " is unreachable"};
    co_await replica_.changed().exclusiveJoin(timer.afterDelay(kHandOverAgain));
  }
  co_return Answer{};
}

}  // namespace trainfs::mds
