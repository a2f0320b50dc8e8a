#include "tfs/move/replica_checks.h"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>
#include <thread>
#include <utility>

#include "admin/cluster/chains.h"
#include "admin/cluster/file_systems.h"
#include "admin/cluster/groups.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "tfs/move/file_set.h"
#include "tree/layout_xattr.h"
#include "tree/mount_job.h"

namespace trainfs::tfs {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::seconds kStatusAgeMax{5};
constexpr std::chrono::milliseconds kVerifyProgressInterval{500}, kResyncInterval{500};

// The members of any chain, also of one that is a single OST. Empty if the chain is unknown.
std::vector<Copy> copiesOnChain(const ClusterStatus& status, ChainId chain) {
  if (isReplicated(chain)) {
    const ChainRow* row = findChain(status, chain);
    return row == nullptr ? std::vector<Copy>() : copiesIn(status, *row);
  }
  const TargetStatus* ost = findOst(status, chain.value);
  const bool lost = ost == nullptr || isLost(status, *ost);
  const bool up = !lost && ost->active;
  const char* state = up ? "serving" : "offline";
  return {{.ost = chain.value, .state = lost ? "lost" : state, .lost = lost, .serves = up}};
}

// Empty if the chain has all its copies, or the parity group all its fragments.
std::string missingCopies(const ClusterStatus& status, ChainId chain) {
  const auto members = copiesOnChain(status, chain);
  const bool isGroup = isParityGroup(chain);
  const ChainRow* group = isGroup ? findChain(status, chain) : nullptr;
  const auto serving =
      static_cast<uint32_t>(group != nullptr ? marginOf(status, *group) + codeOf(chain).data
                                             : std::ranges::count_if(members, &Copy::serves));
  if (serving >= membersOf(chain)) return {};
  std::string text = std::to_string(serving) + " of " + std::to_string(membersOf(chain)) +
                     (isGroup ? " fragments available" : " copies available");
  for (const Copy& member : members)
    if (!member.serves) text += ", OST " + std::to_string(member.ost) + " is " + member.state;
  return text;
}

bool isStripeLost(const ClusterStatus& status, ChainId chain) {
  const auto members = copiesOnChain(status, chain);
  if (members.empty()) return false;
  if (!isParityGroup(chain)) return std::ranges::all_of(members, &Copy::lost);
  return isBeyondRepair(status, *findChain(status, chain));
}

class Verifier {
 public:
  explicit Verifier(const ReplicaCheck& check) : check_(check) {}

  int run() {
    for (FileSet& set : FileSet::of(check_.paths, failures_))
      set.walk([&](const FoundFile& file) { verify(set, file); }, &failures_);
    hideProgress();
    nlohmann::json summary = {{"files_verified", verified_},
                              {"files_released", released_},
                              {"failures", failures_.count()},
                              {"bytes_read", readBytes_}};
    if (encoded_ != 0) summary["files_encoded"] = encoded_;
    if (check_.json) printJsonLine(summary);
    return failures_.firstError();
  }

 private:
  struct Problem {
    int error;
    std::string text;
  };
  using Problems = std::vector<Problem>;

  void verify(FileSet& set, const FoundFile& found) {
    const auto file = found.open();
    if (!file) return failures_.add(found.path, file.error().code());
    const auto layout = layoutOf(*file);
    if (layout && layout->released) {
      ++released_;
      return printVerdict(found, "released, so it has no copies here");
    }
    auto problems = inspect(set, *file);
    // A write in flight, or a member that has just failed, also looks like a difference.
    if (std::ranges::any_of(problems, [](const auto& each) { return each.error != EHOSTDOWN; })) {
      refreshedAt_ = {};
      problems = inspect(set, *file);
    }
    for (const Problem& problem : problems) failures_.add(found.path, problem.error, problem.text);
    if (!problems.empty()) return;
    if (layout && layout->isEncoded()) {
      ++encoded_;
      printVerdict(found, "encoded; all fragments are available, and 'tfs scrub' verifies them");
      return;
    }
    ++verified_;
    printVerdict(found, "ok");
  }

  void printVerdict(const FoundFile& found, const char* verdict) const {
    if (!check_.verbose || check_.json) return;
    hideProgress();
    std::printf("%s: %s\n", printable(found.path).c_str(), verdict);
  }

  Problems inspect(FileSet& set, const Descriptor& file) {
    if (Clock::now() > refreshedAt_ + kStatusAgeMax) {
      set.refresh();
      refreshedAt_ = Clock::now();
    }
    struct stat before{};
    struct stat after{};
    fstat(*file, &before);
    const auto layout = layoutOf(file);
    if (!layout) return {{layout.error().code(), layoutError(layout.error().code())}};
    set.refreshFor(*layout);
    Problems problems;
    client::MoveJobRequest request{.kind = client::MoveJobKind::kReadReplica,
                                   .generation = layout->generation,
                                   .bytesPerSecond = check_.bytesPerSecond,
                                   .rateGroup = ownRateGroup()};
    for (const Component& component : layout->components) {
      for (request.stripe = 0; request.stripe < component.chains.size(); ++request.stripe)
        inspectStripe(set.status(), component.chains[request.stripe], file, request, problems);
      ++request.component;
    }
    if (problems.empty()) return problems;
    fstat(*file, &after);
    const bool changed = before.st_size != after.st_size ||
                         before.st_mtim.tv_sec != after.st_mtim.tv_sec ||
                         before.st_mtim.tv_nsec != after.st_mtim.tv_nsec ||
                         std::ranges::count(problems, ESTALE, &Problem::error) != 0;
    if (changed) return {{EBUSY, "it changed while its copies were compared; try later"}};
    return problems;
  }

  void inspectStripe(const ClusterStatus& status, ChainId chain, const Descriptor& file,
                     client::MoveJobRequest& request, Problems& problems) {
    const std::string place = "component " + std::to_string(request.component + 1) + ", stripe " +
                              std::to_string(request.stripe) + ": ";
    const auto members = copiesOnChain(status, chain);
    if (const auto missing = missingCopies(status, chain); !missing.empty())
      problems.push_back({EHOSTDOWN, place + missing});
    if (isParityGroup(chain)) return;
    std::optional<std::pair<uint32_t, uint64_t>> first;  // OST and checksum
    for (const Copy& member : members) {
      if (!member.serves) continue;
      request.ost = member.ost;
      const auto state = runJob(file, request);
      const std::string copy = place + "the copy on OST " + std::to_string(member.ost);
      if (state.error != 0)
        problems.push_back({state.error, copy + ": " + state.message});
      else if (!first)
        first.emplace(member.ost, state.checksum);
      else if (first->second != state.checksum)
        problems.push_back(
            {EIO, copy + " differs from that on OST " + std::to_string(first->first)});
    }
  }

  JobState runJob(const Descriptor& file, const client::MoveJobRequest& request) {
    auto state = runMountJob(file, request, [this](const JobState& now) {
      if (Clock::now() < nextProgress_) return;
      nextProgress_ = Clock::now() + kVerifyProgressInterval;
      showProgress(std::to_string(verified_) + " files, " + formatBytes(readBytes_ + now.bytes));
    });
    readBytes_ += state.bytes;
    return state;
  }

  const ReplicaCheck& check_;
  Failures failures_{"mirror verify"};
  uint64_t verified_ = 0, released_ = 0, encoded_ = 0, readBytes_ = 0;
  Clock::time_point refreshedAt_ = Clock::now();
  Clock::time_point nextProgress_ = Clock::now() + kVerifyProgressInterval;
};

// The chains that lack a copy, each with one file that uses it.
std::map<ChainId, std::string> incompleteChains(FileSet& set, Failures& failures) {
  std::map<ChainId, std::string> chains;
  const auto visit = [&](const FoundFile& file) {
    const auto layout = readLayout(file.reachable, file.isNamed);
    if (!layout)
      return failures.add(file.path, layout.error().code(), layoutError(layout.error().code()));
    set.refreshFor(*layout);
    for (const Component& component : layout->components)
      for (const ChainId chain : component.chains)
        if (!missingCopies(set.status(), chain).empty()) chains.try_emplace(chain, file.path);
  };
  set.walk(visit, &failures);
  return chains;
}

}  // namespace

int verifyReplicas(const ReplicaCheck& check) {
  return Verifier(check).run();
}

int awaitReplicas(const ReplicaCheck& check) {
  Failures failures("mirror resync");
  const auto startedAt = Clock::now();
  for (FileSet& set : FileSet::of(check.paths, failures)) {
    auto chains = incompleteChains(set, failures);
    while (!chains.empty()) {
      const auto waited = std::chrono::floor<std::chrono::seconds>(Clock::now() - startedAt);
      const bool isLate =
          check.timeoutSeconds && std::cmp_greater_equal(waited.count(), *check.timeoutSeconds);
      std::erase_if(chains, [&](const auto& entry) {
        const auto missing = missingCopies(set.status(), entry.first);
        if (missing.empty()) return true;
        const bool isLost = isStripeLost(set.status(), entry.first);
        if (isLost)
          failures.add(entry.second, EIO,
                       isParityGroup(entry.first) ? "too many fragments of a stripe are lost"
                                                  : "all copies of a stripe are lost");
        if (!isLost && isLate) failures.add(entry.second, ETIMEDOUT, "timed out: " + missing);
        return isLost || isLate;
      });
      if (chains.empty()) break;
      const ChainId chain = chains.begin()->first;
      showProgress("waiting for " + std::to_string(chains.size()) +
                   " chains: " + missingCopies(set.status(), chain));
      std::this_thread::sleep_for(kResyncInterval);
      set.refresh();
    }
  }
  hideProgress();
  return failures.firstError();
}

}  // namespace trainfs::tfs
