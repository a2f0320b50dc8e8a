// Moves files between tiers by their pins and heat (docs/operators/tiers.md).
#include <algorithm>
#include <cerrno>
#include <cstring>
#include <functional>
#include <utility>

#include "admin/output/plain_text.h"
#include "manager/core/policy.h"
#include "striping/layout_record.h"
#include "tiering/rule_match.h"
#include "tiering/tier_wire.h"
#include "trainfs/base/logging.h"

namespace trainfs::manager {
namespace {

constexpr int kTieringPassesPerHour = 12;
constexpr Milliseconds kTieringPauseLeast{100}, kTieringPoll{200};
// Scans take at most a fifth of the time, however many files there are.
constexpr int kPausesPerSurvey = 4;
// Until the OSTs have destroyed the old objects and reported their space, a tier looks too full.
constexpr Milliseconds kSpaceReportDelay{3000};
// A pass starts demotions for this long, and other moves for twice as long. So a large backlog of
// cold files does not hold up the hot ones.
constexpr Milliseconds kDemotionTime = std::chrono::minutes(10);

class TieringPolicy final : public Policy {
 public:
  const char* name() const override { return kTieringPolicy; }

  Milliseconds run(PolicyContext& context) override {
    configVersion_ = context.configVersion();
    Cluster& cluster = context.cluster();
    auto state = fetchState(cluster);
    if (std::ranges::none_of(state.space, &tiering::TierSpace::exists)) {
      context.report(std::vector<Activity>());
      return kUntilConfigChanges;
    }
    const auto members = cluster.state();
    const auto& mdts = members.mdts;
    context.moves().learnChains(members.map);
    const auto began = Clock::now();
    if (activity_.state.empty()) report(context, "scanning");
    tiering::Survey survey;
    scan(cluster, mdts, false, [&](rpc::TierFile::Reader file) {
      survey.add(tiering::decodeFacts(file), state);
      return true;
    });
    const auto surveyTime = std::chrono::duration_cast<Milliseconds>(Clock::now() - began);

    activity_.filesLeft = survey.wishing.files;
    activity_.bytesLeft = survey.wishing.bytes;
    activity_.filesStuck = 0;
    activity_.problems.clear();
    const uint64_t movedBefore = activity_.filesMoved;
    moveFiles(context, mdts, survey);
    if (activity_.filesMoved != movedBefore) {
      spdlog::info("tiering: moved {} files", activity_.filesMoved - movedBefore);
      context.stop().sleep(kSpaceReportDelay);
    }
    if (activity_.filesStuck > std::exchange(stuckLogged_, activity_.filesStuck))
      spdlog::warn("tiering: {} files were not moved; {}", activity_.filesStuck,
                   activity_.problems.front());
    if (std::exchange(hasSkipped_, false) && activity_.filesMoved != movedBefore) return {};
    report(context, "idle");
    return std::max(
        {hour_ / kTieringPassesPerHour, surveyTime * kPausesPerSurvey, kTieringPauseLeast});
  }

 private:
  static rpc::TierService::Client serviceOf(Cluster& cluster, uint16_t mdt) {
    return cluster.service<rpc::TierService>(cluster.mds(mdt).tierServiceRequest());
  }

  tiering::TierState fetchState(Cluster& cluster) {
    const auto reply = cluster.call(serviceOf(cluster, 0).stateRequest());
    hour_ = Milliseconds(reply.getState().getHourMs());
    return tiering::decodeState(reply.getState());
  }

  // Stops when `visit` returns false.
  static void scan(Cluster& cluster, const std::vector<uint16_t>& mdts, bool withLayouts,
                   const std::function<bool(rpc::TierFile::Reader)>& visit) {
    for (const uint16_t mdt : mdts) {
      auto service = serviceOf(cluster, mdt);
      uint64_t next = 0;
      do {
        auto request = service.scanRequest();
        request.setAfter(next);
        request.setWithLayouts(withLayouts);
        const auto page = cluster.call(request);
        for (const auto file : page.getFiles())
          if (!visit(file)) return;
        next = page.getNext();
      } while (next != 0);
    }
  }

  void moveFiles(PolicyContext& context, const std::vector<uint16_t>& mdts,
                 const tiering::Survey& survey) {
    const auto state = fetchState(context.cluster());
    tiering::Planner planner(state, survey);
    if (!planner.hasWork()) return;
    Clock::duration moving{};
    scan(context.cluster(), mdts, true, [&](rpc::TierFile::Reader file) {
      if (context.configVersion() != configVersion_ || moving > 2 * kDemotionTime) {
        context.moves().dropQueued();
        return false;
      }
      const auto facts = tiering::decodeFacts(file);
      const auto move = planner.decide(facts);
      if (!move || Clock::now() < closedUntil_[tiering::indexOf(move->to)]) return true;
      if (move->reason == tiering::Reason::kDemoted && moving > kDemotionTime) return true;
      const auto record = file.getLayout().asChars();
      const auto layout = striping::decodeLayout({record.begin(), record.size()});
      // NOLINTNEXTLINE(bugprone-suspicious-semicolon): it is in the macro
      KJ_REQUIRE(layout.ok(), "the MDS sent a malformed layout", facts.inode.value);
      const auto before = Clock::now();
      const bool goesOn =
          submit(context, facts, *layout, *move, state.space[tiering::indexOf(move->to)].pool);
      moving += Clock::now() - before;
      return goesOn;
    });
    while (context.moves().pending() != 0 && !context.stop().isRaised()) awaitMove(context);
  }

  // Queued moves were decided under the configuration and the free space of their time.
  void awaitMove(PolicyContext& context) {
    context.moves().wait(kTieringPoll);
    if (std::exchange(hasSpilled_, false) || context.configVersion() != configVersion_)
      context.moves().dropQueued();
  }

  bool submit(PolicyContext& context, const tiering::FileFacts& file, const Layout& layout,
              tiering::Move move, const std::string& pool) {
    Offer offer = Offer::kWait;
    while ((offer = context.moves().offer(layout, file.sizeBytes)) == Offer::kWait) {
      if (context.stop().isRaised()) return false;
      awaitMove(context);
    }
    hasSkipped_ = hasSkipped_ || offer == Offer::kSkip;
    if (offer == Offer::kSkip) return true;
    if (move.reason == tiering::Reason::kEvicted) {
      ++activity_.filesLeft;
      activity_.bytesLeft += file.storedBytes;
    }
    report(context, "moving");
    return context.moves().submit({.inode = file.inode,
                                   .target = tiering::layoutInPool(layout, pool),
                                   .ifGeneration = file.generation,
                                   .encodeAs = layout.code},
                                  layout, file.sizeBytes,
                                  [this, &context, file, move, pool](const auto& result) {
                                    noteResult(file, move, pool, result);
                                    report(context, "moving");
                                  });
  }

  void noteResult(const tiering::FileFacts& file, tiering::Move move, const std::string& pool,
                  const client::MoveResult& result) {
    if (result.error == EINTR) return;
    if (result.error != 0 && result.error != ESTALE) {
      ++activity_.filesStuck;
      if (activity_.problems.size() < kProblemsMax)
        activity_.problems.push_back(
            fmt::format("cannot move {} to the {} tier: {}", tfs::formatFid(file.inode),
                        tiering::nameOf(move.to),
                        result.message.empty() ? std::strerror(result.error) : result.message));
      return;
    }
    activity_.filesLeft -= std::min<uint64_t>(activity_.filesLeft, 1);
    activity_.bytesLeft -= std::min(activity_.bytesLeft, file.storedBytes);
    if (result.error != 0) return;
    ++activity_.filesMoved;
    activity_.bytesMoved += result.bytesCopied;
    spdlog::debug("tiering: {} inode {:#x} to the {} tier", tiering::nameOf(move.reason),
                  file.inode.value, tiering::nameOf(move.to));
    // While one of its OSTs drains, a full pool spills. The next pass would copy the file again.
    const auto spilled = [&](const Component& each) {
      return each.instantiated() && each.pool != pool;
    };
    if (std::ranges::none_of(result.layout.components, spilled)) return;
    closedUntil_[tiering::indexOf(move.to)] = Clock::now() + hour_;
    hasSpilled_ = true;
  }

  void report(PolicyContext& context, const char* state) {
    activity_.state = state;
    context.report(std::vector{activity_});
  }

  Activity activity_{.policy = kTieringPolicy};
  uint64_t stuckLogged_ = 0;
  uint64_t configVersion_ = 0;  // when the pass began
  bool hasSkipped_ = false;     // files on busy OSTs, in this pass
  bool hasSpilled_ = false;     // the queued moves may do so too
  Milliseconds hour_{kHeatHourDefault};
  tiering::PerTier<Clock::time_point> closedUntil_{};
};

}  // namespace

std::unique_ptr<Policy> makeTieringPolicy() {
  return std::make_unique<TieringPolicy>();
}

}  // namespace trainfs::manager
