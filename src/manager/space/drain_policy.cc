// Moves the files that have a single-copy stripe on a draining OST. MDT0 moves the members of
// replicated chains and parity groups by itself.
#include <algorithm>
#include <cerrno>
#include <deque>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "manager/core/policy.h"
#include "manager/space/file_scan.h"
#include "striping/stripe_bytes.h"
#include "trainfs/base/logging.h"

namespace trainfs::manager {
namespace {

// The time between rounds doubles while they move nothing. A drained OST is scanned again because
// a move or a create that was in flight may still put a file there.
constexpr Milliseconds kDrainDelayMin{500}, kStuckDelayMax = std::chrono::minutes(1),
                                            kDrainedDelayMax = std::chrono::hours(1);
constexpr Milliseconds kDrainPoll{200}, kDrainStateAgeMax{10'000};

using DrainActivities = std::map<uint32_t, Activity>;  // by OST

// Counts what is on the draining OSTs, and tries once to move each file. It leaves files on a slow
// OST to the next round if they would hold up the others.
class DrainRound {
 public:
  DrainRound(PolicyContext& context, ClusterState state, DrainActivities& activities)
      : context_(context),
        state_(std::move(state)),
        osts_(state_.map.config.draining),
        activities_(activities) {}

  // Returns true if the next round should begin at once.
  bool run() {
    if (!count()) return true;
    if (isDrained()) return false;
    context_.moves().learnChains(state_.map);
    for (FileScan scan(context_, state_.mdts); !scan.isComplete();) {
      for (const auto& file : scan.next(osts_)) {
        Offer offer = Offer::kWait;
        const auto isDecided = [&] {
          offer = context_.moves().offer(file.layout, file.sizeBytes);
          return offer != Offer::kWait;
        };
        if (!await(isDecided)) return true;
        if (offer == Offer::kSubmit) move(file, /*widen=*/false);
      }
      if (!isCurrent()) return true;
    }
    if (!await([&] { return context_.moves().pending() == 0; })) return true;
    for (auto& [ost, activity] : activities_) {
      auto& stuck = stuck_[ost];
      if (stuck.filesStuck != 0 && activity.state != "stuck")
        spdlog::warn("drain: cannot move {} files off OST {} yet, for example {:?}",
                     stuck.filesStuck, ost, stuck.problems.front());
      if (stuck.filesStuck != 0) activity.state = "stuck";
      activity.filesStuck = stuck.filesStuck;
      activity.problems = std::move(stuck.problems);
    }
    report();
    return progressed_;
  }

  bool isDrained() const {
    return std::ranges::all_of(activities_, [](auto& each) { return each.second.state == "done"; });
  }

 private:
  std::map<uint32_t, uint64_t> bytesByOst(const ScannedFile& file) const {
    std::map<uint32_t, uint64_t> bytes;
    for (const auto& stripe : striping::stripeBytes(file.layout, file.sizeBytes, file.usedBytes))
      if (activities_.contains(stripe.chain.value)) bytes[stripe.chain.value] += stripe.bytes;
    return bytes;
  }

  bool count() {
    report();
    DrainActivities counted;
    for (FileScan scan(context_, state_.mdts); !scan.isComplete();) {
      for (const auto& file : scan.next(osts_))
        for (const auto& [ost, bytes] : bytesByOst(file)) {
          ++counted[ost].filesLeft;
          counted[ost].bytesLeft += bytes;
        }
      if (!isCurrent()) return false;
    }
    for (auto& [ost, activity] : activities_) {
      activity.filesLeft = counted[ost].filesLeft;
      activity.bytesLeft = counted[ost].bytesLeft;
      if (activity.filesLeft == 0) {
        if (activity.state != "done") spdlog::info("drain: OST {} has no single-copy files", ost);
        activity.state = "done";
        activity.filesStuck = 0;
        activity.problems.clear();
      } else if (activity.state != "stuck") {
        activity.state = "moving";
      }
    }
    report();
    return true;
  }

  void move(const ScannedFile& file, bool widen) {
    for (const auto& [ost, bytes] : bytesByOst(file)) {
      const OstAddress* address = findOst(state_.map, ost);
      if (address == nullptr || !address->active)
        return noteStuck(file, fmt::format("OST {} is down; see `tfs health`", ost));
    }
    client::MoveRequest request{.inode = file.inode,
                                .target = drainedLayout(file, state_.map.config),
                                .ifGeneration = file.layout.generation};
    if (widen)
      for (auto& component : request.target.components)
        if (!component.isOnMdt()) component.stripeCount = kStripeCountAll;
    auto done = [this, file, widen](const client::MoveResult& result) {
      if (result.error == ENOSPC && !widen)
        tooLarge_.push_back(file);
      else if (result.error == 0 || result.error == ESTALE)
        noteMoved(file, result.error == 0);
      else
        noteStuck(file, result.message);
    };
    context_.moves().submit(std::move(request), file.layout, file.sizeBytes, std::move(done));
  }

  // Not `byUs`: the file was removed, or has got another layout.
  void noteMoved(const ScannedFile& file, bool byUs) {
    progressed_ = progressed_ || byUs;
    for (const auto& [ost, bytes] : bytesByOst(file)) {
      auto& activity = activities_[ost];
      activity.filesLeft -= std::min<uint64_t>(activity.filesLeft, 1);
      activity.bytesLeft -= std::min(activity.bytesLeft, bytes);
      activity.filesStuck = std::min(activity.filesStuck, activity.filesLeft);
      if (!byUs) continue;
      activity.state = "moving";
      ++activity.filesMoved;
      activity.bytesMoved += bytes;
    }
  }

  void noteStuck(const ScannedFile& file, const std::string& message) {
    for (const auto& [ost, bytes] : bytesByOst(file)) {
      auto& stuck = stuck_[ost];
      ++stuck.filesStuck;
      if (stuck.problems.size() < kProblemsMax)
        stuck.problems.push_back(describeProblem(file.inode, message));
      if (auto& activity = activities_[ost]; stuck.filesStuck >= activity.filesStuck) {
        activity.filesStuck = stuck.filesStuck;
        activity.problems = stuck.problems;
      }
    }
  }

  // A file that fits on no single OST may fit on all of them together. Its second move takes the
  // slot of its first, which limits `tooLarge_`.
  bool await(const std::function<bool()>& condition) {
    while (isCurrent()) {
      if (!tooLarge_.empty()) {
        const auto file = std::move(tooLarge_.front());
        tooLarge_.pop_front();
        move(file, /*widen=*/true);
      } else if (condition()) {
        return true;
      } else {
        context_.moves().wait(kDrainPoll);
        report();
      }
    }
    return false;
  }

  // False if the set of draining OSTs has changed.
  bool isCurrent() {
    requireRunning(context_);
    if (context_.configVersion() > state_.map.config.version ||
        Clock::now() > fetched_ + kDrainStateAgeMax) {
      state_ = fetchState(context_);
      fetched_ = Clock::now();
    }
    return state_.map.config.draining == osts_;
  }

  void report() {
    std::vector<Activity> all;
    for (const auto& [ost, activity] : activities_) all.push_back(activity);
    context_.report(std::move(all));
  }

  PolicyContext& context_;
  ClusterState state_;
  Clock::time_point fetched_ = Clock::now();
  const std::vector<uint32_t> osts_;
  DrainActivities& activities_;
  DrainActivities stuck_;  // in this round
  std::deque<ScannedFile> tooLarge_;
  bool progressed_ = false;
};

class DrainPolicy final : public Policy {
 public:
  const char* name() const override { return kDrainPolicy; }

  Milliseconds run(PolicyContext& context) override {
    auto state = context.cluster().state(kStatusSummary);
    if (!state.map.config.draining.empty()) state = context.cluster().state();
    const auto& config = state.map.config;
    if (std::exchange(configVersion_, config.version) != config.version) delay_ = {};
    std::erase_if(activities_, [&](const auto& each) { return !config.isDraining(each.first); });
    for (const uint32_t ost : config.draining)
      activities_.try_emplace(ost, Activity{kDrainPolicy, std::to_string(ost), "scanning"});
    if (activities_.empty()) {
      context.report(std::vector<Activity>());
      return kUntilConfigChanges;
    }
    DrainRound round(context, std::move(state), activities_);
    if (round.run()) return delay_ = {};
    return delay_ = std::clamp(2 * delay_, kDrainDelayMin,
                               round.isDrained() ? kDrainedDelayMax : kStuckDelayMax);
  }

 private:
  DrainActivities activities_;
  uint64_t configVersion_ = 0;
  Milliseconds delay_{};
};

}  // namespace

std::unique_ptr<Policy> makeDrainPolicy() {
  return std::make_unique<DrainPolicy>();
}

}  // namespace trainfs::manager
