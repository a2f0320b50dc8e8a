// What another replica of an MDT says, as bytes: refused, or taken in by a replica that goes on;
// never more than a kj exception. A replica of three gets one message after the other.
#include <algorithm>
#include <cstring>
#include <utility>

#include "mds/replica/raft/consensus.h"
#include "refusal.h"
#include "trainfs/base/codec.h"

using namespace trainfs;
using namespace trainfs::mds;
using fuzz::require;

namespace {

constexpr size_t kEntriesMax = 8;

const Members& members() {
  static const Members all{{1, "mds1:7171"}, {2, "mds2:7171"}, {3, "mds3:7171"}};
  return all;
}

std::vector<LogEntry> firstLog() {
  return {{.term = 1,
           .kind = LogEntry::Kind::kMembers,
           .bytes = std::make_shared<std::string>(encodeMembers(members()))}};
}

struct One {
  explicit One(ReplicaId id)
      : consensus({.self = id, .address = members()[id - 1].address, .seed = 7}) {
    note(consensus.start(now, {.term = 1}, {}, 1, firstLog()));
  }
  // Everything that is to be written is durable at once.
  void note(Consensus::Effects effects) {
    for (auto& message : effects.messages) sent.push_back(std::move(message));
    if (effects.install) return void(installing = true);
    if (!effects.append.empty())
      note(consensus.persisted(now, effects.firstIndex + effects.append.size() - 1));
  }
  Consensus::Instant now{1};
  Consensus consensus;
  std::vector<Consensus::Message> sent;
  bool installing = false;
};

std::string asInput(ReplicaId from, const Consensus::Message& message) {
  return Writer()
      .put(static_cast<uint8_t>(from))
      .put(static_cast<uint8_t>(message.entries))
      .putString(message.head)
      .take();
}

}  // namespace

// Each message: sender:8, entries:8, head (string). What one that wants to lead, and one that does,
// has to say.
std::vector<std::string> fuzz::seeds() {
  One leader(2), voter(3);
  voter.now += std::chrono::seconds(5);  // it votes again
  std::string all;
  for (int round = 0; round < 10 && !leader.consensus.isLeader(); ++round) {
    leader.now += std::chrono::seconds(2);
    leader.note(leader.consensus.timeout(leader.now));
    for (auto& message : std::exchange(leader.sent, {})) {
      all += asInput(2, message);
      if (message.to == 3)
        if (auto effects = voter.consensus.receive(voter.now, members()[1], message.head, {}))
          voter.note(std::move(*effects));
    }
    for (auto& message : std::exchange(voter.sent, {})) {
      all += asInput(3, message);
      if (message.to == 2)
        if (auto effects = leader.consensus.receive(leader.now, members()[2], message.head, {}))
          leader.note(std::move(*effects));
    }
  }
  require(leader.consensus.isLeader());
  for (auto& message : leader.sent) all += asInput(2, message);
  return {all};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  auto input = fuzz::text(data, size);
  One one(1);
  one.now += std::chrono::seconds(5);
  Reader reader(input);
  fuzz::mayRefuse([&] {
    while (reader.ok() && !reader.finished() && !one.installing) {
      auto from = reader.get<uint8_t>() % 2 + 2;
      auto count = reader.get<uint8_t>() % (kEntriesMax + 1);
      auto head = reader.getString(size);
      if (!reader.ok()) return;
      std::vector<LogEntry> entries;
      for (size_t i = 0; i < count; ++i)
        entries.push_back(
            {.term = one.consensus.vote().term, .bytes = std::make_shared<std::string>()});
      one.now += std::chrono::milliseconds(50);
      if (auto effects =
              one.consensus.receive(one.now, members()[from - 1], head, std::move(entries)))
        one.note(std::move(*effects));
      if (one.consensus.timeoutAt() <= one.now) one.note(one.consensus.timeout(one.now));
      one.sent.clear();
      require(one.consensus.committedIndex() <= one.consensus.lastIndex());
    }
  });
  return 0;
}
