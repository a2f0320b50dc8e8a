#include "client/move/move_records.h"

#include <spdlog/spdlog.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <map>
#include <memory>
#include <utility>

#include "client/client.h"
#include "client/oss/chain_demand.h"
#include "striping/layout.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::client {
namespace {

// The MDS completes a call of the predecessor although its connection is gone. A beginMove or a
// pause can thus take effect after the successor's calls, so the successor repeats those.
class InheritedMove : public std::enable_shared_from_this<InheritedMove> {
 public:
  InheritedMove(Client& client, MoveId id) : client_(client), id_(id) {}

  void add(Recorded<MoveRecord> record) {
    if (record->fact == MoveRecord::Fact::kTarget)
      objects_.push_back(
          {{record->inode, record->generation, record->component, record->stripe}, record->chain});
    records_.push_back(std::move(record));
  }

  // A write that arrived after the end of the move would recreate an object that nothing destroys.
  void start() {
    spdlog::warn("file {:x}: cancelling a move that the previous client process had begun",
                 id_.inode.value);
    releaseWriters();
    fence(kMembersAttemptsMax);
  }

 private:
  static constexpr std::chrono::milliseconds kRepeatFirst{100}, kRepeatLast{200'000};
  static constexpr std::chrono::seconds kReleaseEvery{1};
  // The row of a parity group may arrive later than the session. A group may also be gone.
  static constexpr std::chrono::milliseconds kMembersEvery{200};
  static constexpr int kMembersAttemptsMax = 300;

  // An encoding records whole objects. All fragments of one use the same port of their OSSs, so
  // each member of its group is fenced through the chain that consists of its OST alone.
  void fence(int attemptsLeft) {
    const uint16_t mdt = id_.inode.birthMdt();
    std::vector<ObjectRef> fenced;
    bool lacksMembers = false;
    for (const ObjectRef& each : objects_) {
      if (!isParityGroup(each.chain)) {
        fenced.push_back(each);
        continue;
      }
      if (ChainDemand* demand = client_.chainDemand()) (void)demand->require(mdt, each.chain);
      const auto members = client_.data().servingCopies(mdt, each.chain);
      lacksMembers = lacksMembers || members.empty();
      for (const CopyPlace& member : members)
        fenced.push_back({.object = fragmentId(each.object, 0), .chain = {member.ost}});
    }
    const auto self = shared_from_this();
    if (lacksMembers && attemptsLeft > 0)
      return client_.alarms().after(kMembersEvery,
                                    [self, attemptsLeft] { self->fence(attemptsLeft - 1); });
    client_.data().fencePredecessor(std::move(fenced), [self] {
      self->isFenced_ = true;
      self->end(kRepeatFirst);
    });
  }

  // The fence can wait for an OST that is down, and the file's writers must not.
  void releaseWriters() {
    if (isFenced_) return;
    continueMove(client_.mds(), id_, MoveWriters::kContinue,
                 [self = shared_from_this()](const Result<MoveState>&) {
                   self->client_.alarms().after(kReleaseEvery, [self] { self->releaseWriters(); });
                 });
  }

  // EIO is the timeout of a soft mount.
  void end(std::chrono::milliseconds delay) {
    endMove(client_.mds(), id_, [self = shared_from_this(), delay](Status ended) {
      const bool isDone = ended.errnoOrZero() != EIO;
      if (isDone) self->records_.clear();
      const auto next = isDone ? 2 * delay : delay;
      if (next < kRepeatLast)
        self->client_.alarms().after(delay, [self, next] { self->end(next); });
    });
  }

  Client& client_;
  const MoveId id_;
  std::vector<ObjectRef> objects_;
  std::vector<Recorded<MoveRecord>> records_;
  std::atomic<bool> isFenced_{false};
};

}  // namespace

MoveRecords::MoveRecords(RecordFile* file, MoveId id) : file_(file), id_(id) {
  records_.emplace_back(file_, MoveRecord{.inode = id.inode, .token = id.token});
}

void MoveRecords::noteTarget(const Layout& target) {
  if (file_ == nullptr) return;
  for (const auto& placed : striping::objectsOf(id_.inode, target, false)) {
    if (!objects_.insert(placed.object).second) continue;
    records_.emplace_back(file_, MoveRecord{.inode = id_.inode,
                                            .token = id_.token,
                                            .generation = placed.object.generation,
                                            .stripe = placed.object.stripe,
                                            .chain = placed.chain,
                                            .component = placed.object.component,
                                            .fact = MoveRecord::Fact::kTarget});
  }
}

void endInheritedMoves(Client& client) {
  std::map<std::pair<InodeId, uint64_t>, std::shared_ptr<InheritedMove>> moves;
  for (auto& record : client.records()->take<MoveRecord>()) {
    if (record->fact == MoveRecord::Fact::kJob) continue;
    const MoveId id{record->inode, record->token};
    auto& move = moves[{id.inode, id.token}];
    if (!move) move = std::make_shared<InheritedMove>(client, id);
    move->add(std::move(record));
  }
  for (const auto& [id, move] : moves) move->start();
}

}  // namespace trainfs::client
