// Explores every order of a few operations of three clients on one file, and checks the size that
// each client gets in every state. The model supplies the messages and the objects; the decisions
// are those of Inode and striping/size_rule.h.
#include <algorithm>
#include <array>
#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <optional>
#include <string>
#include <unordered_set>
#include <vector>

#include "client/cache/inode.h"
#include "striping/size_rule.h"

namespace trainfs::client::size_model {
namespace {

constexpr size_t kClients = 3;
constexpr uint64_t kSizeMax = 2;

// Each of these must make the check fail.
enum class Flaw : uint8_t { kNone, kMergesAcrossCounts, kRecoveryIgnoresReports };

struct Writer {
  Attributes known;
  Unreported unreported;
  std::optional<ReportOp> report;   // on its way to the MDS
  std::optional<Attributes> reply;  // to that report
  uint64_t reportCovers = 0;
};

struct World {
  uint64_t operationsLeft = 0;
  uint64_t trueBytes = 0, objectBytes = 0;
  Attributes record;
  std::optional<uint64_t> truncation;  // the objects are truncated, and the record is not
  bool needsRecovery = false;
  std::optional<striping::RecoveryAttempt> attempt;
  uint64_t foundBytes = 0;
  std::array<Writer, kClients> writers;
};

template <typename... Values>
std::string packed(Values... values) {
  return {static_cast<char>(values)...};
}

std::string keyOf(const Writer& writer) {
  const auto& own = writer.unreported;
  auto key = packed(writer.known.settings, writer.known.sizeBytes, own.endBytes, own.settings,
                    own.mtime.seconds, own.any(), own.overtaken(), writer.report.has_value(),
                    writer.reply.has_value());
  if (const auto& report = writer.report)
    key += packed(report->sizeBytes, report->settings, report->overtaken);
  if (writer.reply) key += packed(writer.reply->sizeBytes, writer.reply->settings);
  if (writer.report || writer.reply)
    key += packed(own.changes > writer.reportCovers, own.overtakenUpTo > writer.reportCovers);
  return key;
}

// Equal for worlds that differ only in the order of their clients.
std::string keyOf(const World& world) {
  auto key = packed(world.operationsLeft, world.trueBytes, world.objectBytes, world.record.settings,
                    world.record.sizeBytes, world.truncation.value_or(kSizeMax + 1),
                    world.needsRecovery, world.attempt.has_value());
  if (const auto& attempt = world.attempt)
    key += packed(world.foundBytes, attempt->settings(), attempt->isFinal(world.foundBytes));
  std::array<std::string, kClients> writers;
  std::ranges::transform(world.writers, writers.begin(), [](auto& each) { return keyOf(each); });
  std::ranges::sort(writers);
  for (const auto& writer : writers) key += writer;
  return key;
}

class Explorer {
 public:
  Explorer(uint64_t operations, Flaw flaw) : flaw_(flaw) { visit({.operationsLeft = operations}); }

  // The steps that lead to a wrong size, or empty.
  const std::string& failure() const { return failure_; }
  size_t states() const { return seen_.size(); }

 private:
  struct Step {
    const char* name = "";
    size_t client = 0;
    uint64_t bytes = 0;
  };

  struct View {
    ReportOp report;
    bool overtaken = false;
    uint64_t sizeBytes = 0;
  };
  View viewOf(const Writer& writer) {
    const MutexLock lock(inode_.mutex);
    inode_.attributes = writer.known;
    inode_.unreported = writer.unreported;
    return {inode_.report(), inode_.overtaken(), inode_.present().sizeBytes};
  }

  static void apply(World& world, const ReportOp& report) {
    if (striping::isStaleReport(report, world.record.settings, world.truncation.has_value()))
      world.needsRecovery = true;
    else
      world.record.sizeBytes = std::max(world.record.sizeBytes, report.sizeBytes);
  }

  Attributes replyTo(const World& world, size_t asker) {
    striping::MergedWrites writes;
    uint64_t highestCount = 0;
    for (size_t other = 0; other < kClients; ++other) {
      if (other == asker) continue;
      const auto report = viewOf(world.writers.at(other)).report;
      writes.add(report);
      highestCount = std::max(highestCount, report.settings);
    }
    auto merged = writes.report();
    if (flaw_ == Flaw::kMergesAcrossCounts) merged.settings = highestCount;
    auto reply = world.record;
    const bool asksOsts =
        world.needsRecovery || striping::isStaleReport(merged, reply.settings, false);
    reply.sizeBytes = std::max(reply.sizeBytes, asksOsts ? world.objectBytes : merged.sizeBytes);
    return reply;
  }

  uint64_t sizeSeenBy(World world, size_t client) {
    auto& writer = world.writers.at(client);
    striping::takeLaterSize(writer.known, replyTo(world, client));
    if (viewOf(writer).overtaken) {
      apply(world, viewOf(writer).report);
      writer.unreported.noteReported(writer.unreported.changes);
      striping::takeLaterSize(writer.known, replyTo(world, client));
    }
    return viewOf(writer).sizeBytes;
  }

  void visit(const World& world) {
    if (!failure_.empty() || !seen_.insert(keyOf(world)).second) return;
    for (size_t client = 0; client < kClients && !world.truncation; ++client) {
      if (sizeSeenBy(world, client) == world.trueBytes) continue;
      for (const auto& [name, actor, bytes] : path_)
        failure_ += name + ("(" + std::to_string(actor) + ", " + std::to_string(bytes) + ") ");
      failure_ += "gives a wrong size on client " + std::to_string(client);
      return;
    }
    tryServerSteps(world);
    for (size_t client = 0; client < kClients; ++client) {
      tryReportStep(world, client);
      if (world.operationsLeft == 0) continue;
      World spent = world;
      --spent.operationsLeft;
      tryWritesAndFailures(spent, client);
      if (!world.truncation) tryRequests(spent, client);
    }
  }

  template <typename Change>
  void take(World world, Step step, const Change& change) {
    change(world, world.writers.at(step.client));
    path_.push_back(step);
    visit(world);
    path_.pop_back();
  }

  static void cutObjects(World& world, uint64_t bytes) {
    world.objectBytes = std::min(world.objectBytes, bytes);
    world.trueBytes = bytes;
    world.truncation = bytes;
  }
  static void finishTruncation(World& world) {
    world.record.sizeBytes = world.truncation.value_or(0);
    world.truncation.reset();
    ++world.record.settings;
  }

  void tryServerSteps(const World& from) {
    if (from.truncation)
      take(from, {"finishTruncation"}, [](World& world, Writer&) { finishTruncation(world); });
    if (const auto& attempt = from.attempt) {
      take(from, {"failover"}, [](World& world, Writer&) { world.attempt.reset(); });
      const bool isFinal = !from.truncation && attempt->isFinal(from.foundBytes);
      const ReportOp result{.sizeBytes = from.foundBytes, .settings = attempt->settings()};
      take(from, {"finishRecovery"}, [&](World& world, Writer&) {
        world.needsRecovery = !isFinal;
        apply(world, result);
        world.attempt.reset();
      });
    } else if (from.needsRecovery && !from.truncation) {
      take(from, {"beginRecovery"}, [](World& world, Writer&) {
        world.attempt.emplace(world.record.settings);
        world.foundBytes = world.objectBytes;
      });
    }
  }

  void tryReportStep(const World& from, size_t client) {
    take(from, {"reportStep", client}, [&](World& world, Writer& writer) {
      if (writer.reply) {
        striping::takeLaterSize(writer.known, *writer.reply);
        writer.unreported.noteReported(writer.reportCovers);
        writer.reply.reset();
      } else if (writer.report) {
        if (world.attempt && flaw_ != Flaw::kRecoveryIgnoresReports)
          world.attempt->noteReport(*writer.report, world.truncation.has_value());
        apply(world, *writer.report);
        writer.report.reset();
        writer.reply = world.truncation ? writer.known : replyTo(world, client);
      } else if (writer.unreported.any()) {
        writer.report = viewOf(writer).report;
        writer.reportCovers = writer.unreported.changes;
      }
    });
  }

  void tryWritesAndFailures(const World& from, size_t client) {
    // The client may have learned a higher count while the write was in flight.
    for (uint64_t count = 0; count <= from.writers.at(client).known.settings; ++count) {
      for (uint64_t end = 1; end <= kSizeMax; ++end) {
        take(from, {"write", client, end}, [&](World& world, Writer& writer) {
          world.objectBytes = std::max(world.objectBytes, end);
          world.trueBytes = std::max(world.trueBytes, end);
          writer.unreported.add(count, end, {1, 0});
        });
      }
    }
    if (!from.writers.at(client).unreported.any()) return;
    take(from, {"restart", client}, [](World&, Writer& writer) {
      writer = {.unreported = {.changes = 1, .overtakenUpTo = 1}};
    });
    take(from, {"evict", client}, [](World& world, Writer& writer) {
      writer = {};
      world.needsRecovery = true;
      if (world.attempt) world.attempt->noteLostWriter();
    });
  }

  void tryRequests(const World& from, size_t client) {
    const auto learn = [&](World& world, Writer& writer) {
      striping::takeLaterSize(writer.known, replyTo(world, client));
    };
    take(from, {"stat", client}, learn);
    take(from, {"utimes", client}, [&](World& world, Writer& writer) {
      writer.unreported.noteSet(false, ++world.record.settings);
      learn(world, writer);
    });
    take(from, {"fallocate", client, 1}, [&](World& world, Writer& writer) {
      world.record.sizeBytes = std::max<uint64_t>(world.record.sizeBytes, 1);
      world.trueBytes = std::max<uint64_t>(world.trueBytes, 1);
      learn(world, writer);
    });
    for (uint64_t bytes = 0; bytes < kSizeMax; ++bytes) {
      take(from, {"truncate", client, bytes}, [&](World& world, Writer& writer) {
        cutObjects(world, bytes);
        finishTruncation(world);
        writer.unreported.noteSet(true, world.record.settings);
        learn(world, writer);
      });
      // By a client that does not write, so that all three can act in the middle of it.
      take(from, {"beginTruncation", client, bytes},
           [&](World& world, Writer&) { cutObjects(world, bytes); });
    }
  }

  Flaw flaw_;
  InodeState inode_{InodeId{7}};
  std::unordered_set<std::string> seen_;
  std::vector<Step> path_;
  std::string failure_;
};

}  // namespace

TEST_CASE("three clients get the true size in every order of three operations", "[client]") {
  const Explorer explorer(3, Flaw::kNone);
  CAPTURE(explorer.failure());
  REQUIRE(explorer.failure().empty());
  CHECK(explorer.states() > 5'000);
}

TEST_CASE("three clients get the true size in every order of four operations", "[.long]") {
  const Explorer explorer(4, Flaw::kNone);
  CAPTURE(explorer.failure(), explorer.states());
  CHECK(explorer.failure().empty());
}

TEST_CASE("the size model finds flawed rules", "[client]") {
  CHECK(!Explorer(3, Flaw::kMergesAcrossCounts).failure().empty());
  CHECK(!Explorer(3, Flaw::kRecoveryIgnoresReports).failure().empty());
}

}  // namespace trainfs::client::size_model
