// Encodes cold files that have the setting `parity`, or match a tier rule with it
// (docs/design/manager.md).
#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "admin/output/plain_text.h"
#include "manager/core/policy.h"
#include "striping/layout_record.h"
#include "tiering/parity_rule.h"
#include "tiering/rule_match.h"
#include "tiering/tier_wire.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/feature_level.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::manager {
namespace {

constexpr Milliseconds kParityPoll{200};
constexpr Milliseconds kParityPauseLeast{1000}, kParityPauseMost = std::chrono::minutes(15);
constexpr Milliseconds kParityBackoffMost = std::chrono::minutes(1);
// Scans take at most a fifth of the time, and a fiftieth while no file asks for a code.
constexpr int kPausesPerParityScan = 4, kPausesPerFruitlessScan = 49;

struct ColdFile {
  tiering::FileFacts facts;
  Layout layout;
  ParityCode code;
};

// One scan of all MDTs, with its moves. It holds one page of files at a time.
class ParityPass {
 public:
  ParityPass(PolicyContext& context, Activity& activity, const ClusterConfig& config)
      : context_(context),
        activity_(activity),
        configVersion_(context.configVersion()),
        coldSeconds_(static_cast<double>(config.valueOf(kParityAfter, kParityAfterDefault))),
        rules_(tiering::decodeRules(config.tierRules).value_or(tiering::Rules())) {}
  // The callbacks of pending moves refer to this object.
  ~ParityPass() { context_.moves().cancel(); }
  ParityPass(const ParityPass&) = delete;
  ParityPass& operator=(const ParityPass&) = delete;

  void run(const std::vector<uint16_t>& mdts) {
    for (const uint16_t mdt : mdts) scan(mdt);
    while (context_.moves().pending() != 0 && !context_.stop().isRaised()) awaitMove();
    if (lacksSpace_) explainMissingSpace(mdts);
    activity_.filesLeft = activity_.filesStuck = stuck_.files;
    activity_.bytesLeft = stuck_.bytes;
    activity_.problems = problems_;
    if (lacksSpace_)
      activity_.state = "waiting for space";
    else
      activity_.state = stuck_.files != 0 ? "stuck" : "idle";
  }

  bool hasSeenCode() const { return hasSeenCode_; }
  bool hasSkipped() const { return hasSkipped_; }
  Milliseconds scanTime() const { return std::chrono::duration_cast<Milliseconds>(scanTime_); }

 private:
  using Destination = std::pair<std::string, ParityCode>;

  bool isOver() const {
    return context_.stop().isRaised() || context_.configVersion() != configVersion_;
  }

  void scan(uint16_t mdt) {
    Cluster& cluster = context_.cluster();
    auto service = cluster.service<rpc::TierService>(cluster.mds(mdt).tierServiceRequest());
    const auto hourMs = cluster.call(service.stateRequest()).getState().getHourMs();
    const double coldHours = coldSeconds_ * 1000 / static_cast<double>(hourMs);
    uint64_t next = 0;
    while (!isOver()) {
      const auto began = Clock::now();
      auto request = service.scanRequest();
      request.setAfter(next);
      request.setWithLayouts(true);
      const auto page = cluster.call(request);
      auto files = coldFilesIn(page.getFiles(), coldHours);
      applyRules(service, files);
      scanTime_ += Clock::now() - began;
      for (const ColdFile& file : files)
        if (file.code && !isOver()) submit(file);
      if (context_.moves().pending() != 0) context_.moves().wait({});
      next = page.getNext();
      if (next == 0) return;
    }
  }

  // A file without a code is left to the rules. Those apply neither to files that the user has
  // placed nor to those that are open for writing.
  std::vector<ColdFile> coldFilesIn(capnp::List<rpc::TierFile>::Reader page, double coldHours) {
    const bool hasRules = tiering::hasParityRules(rules_);
    hasSeenCode_ = hasSeenCode_ || hasRules;
    std::vector<ColdFile> files;
    for (const auto file : page) {
      if (file.getSizeBytes() < kEncodedFileBytesMin) continue;
      const auto record = file.getLayout().asChars();
      const auto layout = striping::decodeLayout({record.begin(), record.size()});
      if (!layout || layout->isEncoded() || layout->released) continue;
      const auto facts = tiering::decodeFacts(file);
      hasSeenCode_ = hasSeenCode_ || static_cast<bool>(layout->parity);
      if (facts.ageHours >= coldHours && (layout->parity || (hasRules && !facts.exempt)))
        files.push_back({.facts = facts, .layout = *layout, .code = layout->parity});
    }
    return files;
  }

  void applyRules(rpc::TierService::Client& service, std::vector<ColdFile>& files) {
    std::vector<ColdFile*> open;
    for (ColdFile& file : files)
      if (!file.code) open.push_back(&file);
    if (open.empty()) return;
    auto request = service.pathsRequest();
    auto inodes = request.initInodes(open.size());
    for (size_t i = 0; i < open.size(); ++i) inodes.set(i, open[i]->facts.inode.value);
    const auto reply = context_.cluster().call(request);
    const auto paths = reply.getPaths();
    for (size_t i = 0; i < open.size() && i < paths.size(); ++i) {
      const auto path = paths[i].asChars();
      if (path.size() != 0)
        open[i]->code =
            tiering::codeByRule(rules_, {path.begin(), path.size()}, open[i]->facts.sizeBytes);
    }
  }

  void awaitMove() {
    context_.moves().wait(kParityPoll);
    if (isOver()) context_.moves().dropQueued();
  }

  void submit(const ColdFile& file) {
    const tiering::FileFacts& facts = file.facts;
    Offer offer = Offer::kWait;
    while ((offer = context_.moves().offer(file.layout, facts.sizeBytes)) == Offer::kWait) {
      if (isOver()) return;
      awaitMove();
    }
    const Destination destination(tiering::poolOfData(file.layout), file.code);
    if (const auto limit = bytesMax_.find(destination);
        limit != bytesMax_.end() && facts.sizeBytes > limit->second) {
      stuck_.add(facts.storedBytes);
      return;
    }
    hasSkipped_ = hasSkipped_ || offer == Offer::kSkip;
    if (offer == Offer::kSkip) return;
    context_.moves().submit(
        {.inode = facts.inode,
         .target = tiering::layoutInPool(file.layout, destination.first),
         .ifGeneration = facts.generation,
         .encodeAs = file.code},
        file.layout, facts.sizeBytes,
        [this, facts, destination](const auto& result) { noteResult(facts, destination, result); });
  }

  void noteResult(const tiering::FileFacts& file, const Destination& destination,
                  const client::MoveResult& result) {
    const int error = result.error;
    if (error == 0) {
      ++activity_.filesMoved;
      activity_.bytesMoved += result.bytesCopied;
      activity_.state = "encoding";
      context_.report(std::vector{activity_});
      return;
    }
    // The file has changed or is in use, or it was encoded with a clone. The next pass sees that.
    if (error == EINTR || error == ESTALE || error == ETXTBSY || error == EBUSY ||
        error == EALREADY || error == EDOM || error == ENODATA)
      return;
    stuck_.add(file.storedBytes);
    if (error == ERANGE || error == ENOSPC) {
      lacksSpace_ = lacksSpace_ || error == ENOSPC;
      // One file that is too large must not hold up the smaller ones.
      const uint64_t bytes = error == ENOSPC ? file.sizeBytes / 2 : 0;
      const auto [limit, isNew] = bytesMax_.try_emplace(destination, bytes);
      limit->second = std::min(limit->second, bytes);
      if (!isNew) return;
    }
    if (problems_.size() + 1 < kProblemsMax)
      problems_.push_back(fmt::format(
          "cannot encode {} as {}: {}", tfs::formatFid(file.inode), codeName(destination.second),
          result.message.empty() ? std::strerror(error) : result.message));
  }

  void explainMissingSpace(const std::vector<uint16_t>& mdts) {
    Cluster& cluster = context_.cluster();
    for (const uint16_t mdt : mdts) {
      if (!cluster.call(cluster.managerService(mdt).awaitGarbageRequest()).getNeedsCheckpoint())
        continue;
      problems_.emplace_back("the replaced copies are kept until the next recovery checkpoint");
      return;
    }
  }

  PolicyContext& context_;
  Activity& activity_;
  const uint64_t configVersion_;
  const double coldSeconds_;
  const tiering::Rules rules_;
  std::map<Destination, uint64_t> bytesMax_;  // of files that are still tried after a refusal
  tiering::Amount stuck_;
  std::vector<std::string> problems_;
  Clock::duration scanTime_{};
  bool hasSeenCode_ = false, hasSkipped_ = false, lacksSpace_ = false;
};

class ParityPolicy final : public Policy {
 public:
  const char* name() const override { return kParityPolicy; }

  Milliseconds run(PolicyContext& context) override {
    const auto state = context.cluster().state();
    const uint64_t coldSeconds = state.map.config.valueOf(kParityAfter, kParityAfterDefault);
    const Milliseconds pause = std::clamp(Milliseconds(static_cast<int64_t>(coldSeconds) * 250),
                                          kParityPauseLeast, kParityPauseMost);
    if (state.map.featureLevel < kLevelParity ||
        state.map.osts.size() <= kOfferedCodes.front().fragments())
      return pause;
    context.moves().learnChains(state.map);
    const Activity before = activity_;
    ParityPass pass(context, activity_, state.map.config);
    pass.run(state.mdts);
    const bool isInUse = pass.hasSeenCode() || activity_.filesMoved != 0;
    context.report(isInUse ? std::vector{activity_} : std::vector<Activity>());

    const uint64_t encoded = activity_.filesMoved - before.filesMoved;
    if (encoded != 0) spdlog::info("parity: encoded {} files", encoded);
    if (activity_.filesStuck > before.filesStuck && !activity_.problems.empty())
      spdlog::warn("parity: {} files were not encoded; {}", activity_.filesStuck,
                   activity_.problems.front());
    const bool isBlocked = activity_.filesStuck != 0 && encoded == 0;
    backoff_ = isBlocked ? std::min(2 * backoff_, kParityBackoffMost) : kParityPauseLeast;
    // Files were left because their OSTs were busy, or for the space that is being freed now.
    const bool continues = encoded != 0 && (pass.hasSkipped() || activity_.filesStuck != 0);
    const int pauses = isInUse ? kPausesPerParityScan : kPausesPerFruitlessScan;
    return std::max({continues ? kParityPauseLeast : pause, backoff_, pass.scanTime() * pauses});
  }

 private:
  Activity activity_{.policy = kParityPolicy};
  Milliseconds backoff_ = kParityPauseLeast;
};

}  // namespace

std::unique_ptr<Policy> makeParityPolicy() {
  return std::make_unique<ParityPolicy>();
}

}  // namespace trainfs::manager
