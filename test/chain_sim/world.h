// The clock, the events and the random numbers of one schedule. Everything runs in one thread, and
// all choices come from the seed.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace trainfs::chain_sim {

using namespace std::chrono_literals;
using Duration = std::chrono::microseconds;
using Action = std::function<void()>;

// A rule of the protocol that the simulator breaks on purpose, to show that it notices.
enum class Rule : uint8_t {
  kNone,
  kActivation,     // MDT0 activates an epoch but leaves the absent members complete
  kVerifier,       // a revived chain keeps its verifier
  kLease,          // MDT0 drops a silent member before its lease is over
  kOpenMarks,      // a power cut loses the `open` marks
  kOwedMarks,      // the index stores no `owed` marks
  kOldReport,      // MDT0 promotes members on a report of an earlier epoch
  kFlush,          // fdatasync does nothing
  kOwedEpochs,     // the index stores `owed` marks without their epochs
  kDurableWrites,  // the members do not sync a durable write
};
inline constexpr std::array kRuleNames = {"none",        "activation",    "verifier",   "lease",
                                          "open-marks",  "owed-marks",    "old-report", "flush",
                                          "owed-epochs", "durable-writes"};

// What a run has covered. It is vacuous if one of these stays zero.
enum class Count : uint8_t {
  kWrites,
  kDurableWrites,
  kPunches,
  kSyncs,
  kCuts,
  kDestroys,
  kChangesInResync,
  kDirectWrites,
  kGroupedAppends,
  kReads,
  kLoanReads,
  kStats,
  kResends,
  kRecoveries,
  kNoSpace,
  kEpochs,
  kActivations,
  kResyncs,
  kContinuedResyncs,
  kRevisits,
  kReconciliations,
  kCopies,
  kRepairs,
  kResignations,
  kVerifiers,
  kMoves,
  kKills,
  kPowerCuts,
  kTornFiles,
  kPauses,
  kPartitions,
  kFailovers,
  kStops,
  kWipes,
  kFalseLosses,
  kCorruptRecords,
  kLostLoggedRecords,
  kLateFrames,
};
inline constexpr std::array kCountNames = {"acknowledged writes",
                                           "durable writes",
                                           "acknowledged punches",
                                           "acknowledged syncs",
                                           "acknowledged truncations",
                                           "acknowledged destroys",
                                           "changes during a resync",
                                           "direct writes",
                                           "grouped appends",
                                           "reads",
                                           "short-circuit reads",
                                           "stats",
                                           "resent changes",
                                           "size recoveries",
                                           "ENOSPC replies",
                                           "epochs",
                                           "activations",
                                           "resyncs",
                                           "continued resyncs",
                                           "changes behind a cursor",
                                           "reconciliations",
                                           "block copies",
                                           "repaired blocks",
                                           "resignations",
                                           "new verifiers",
                                           "member moves",
                                           "kills",
                                           "power cuts",
                                           "torn files",
                                           "pauses",
                                           "partitions",
                                           "MDT failovers",
                                           "clean shutdowns",
                                           "wiped disks",
                                           "OSTs declared lost by mistake",
                                           "corrupt index records",
                                           "records lost with the mark log",
                                           "late frames"};
static_assert(kCountNames.size() == static_cast<size_t>(Count::kLateFrames) + 1);
using Counts = std::array<uint64_t, kCountNames.size()>;

__attribute__((format(printf, 1, 2))) std::string text(const char* format, ...);

class World {
 public:
  World(uint64_t seed, Rule weakened, bool tracing);
  ~World();
  World(const World&) = delete;
  World& operator=(const World&) = delete;

  // For the functions that replace those of the system. There is one World at a time.
  static World& current();

  uint64_t random();
  // Both ends are included.
  uint32_t between(uint32_t least, uint32_t most) {
    return least + (random() % (uint64_t{most} - least + 1));
  }
  bool chance(uint32_t percent) { return random() % 100 < percent; }
  Duration upTo(Duration most) { return Duration(random() % (most.count() + 1)); }
  template <typename T>
  T oneOf(std::initializer_list<T> choices) {
    return choices.begin()[random() % choices.size()];
  }
  // Of a message or a disk operation: about `usual`, but sometimes far more while faults last.
  Duration latency(Duration usual);

  Duration now() const { return now_; }
  void after(Duration delay, Action action);
  // Runs the next event. False: there is none up to `end`, which is now the time.
  bool step(Duration end);

  void count(Count what, uint64_t times = 1) { counts[static_cast<size_t>(what)] += times; }
  __attribute__((format(printf, 2, 3))) void trace(const char* format, ...);
  // Only the first failure counts. The schedule stops after the current event.
  void fail(const std::string& why);

  const uint64_t seed;
  const Rule weakened;
  const bool tracing;
  bool faulty = true;           // the first part of a schedule
  uint32_t stallsPerMille = 0;  // of latencies
  Counts counts{};
  std::string failure;
  std::vector<std::string> lines;

 private:
  struct Event {
    Duration at;
    uint64_t order = 0;
    size_t slot = 0;  // in actions_
    friend auto operator<=>(const Event&, const Event&) = default;
  };

  uint64_t state_;
  Duration now_ = 100s;
  uint64_t order_ = 0;
  std::vector<Event> events_;  // a heap
  std::vector<Action> actions_;
  std::vector<size_t> freeSlots_;
};

}  // namespace trainfs::chain_sim
