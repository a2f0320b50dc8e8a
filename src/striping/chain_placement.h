// Chooses the replicated chains of a new component. Pure. docs/formats/layout.md, "Placement".
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "striping/placement.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::striping {

struct ReplicaOst {
  OstSpace space;
  std::string node;
  bool lost = false;
};

// Chooses among the chains of one pool and number of copies. After construction, the cost of a
// choice depends on its number of stripes, not on the number of chains.
class ChainPlacer {
 public:
  // Ignores parity groups, and the rows of other pools and other numbers of copies.
  ChainPlacer(const std::vector<ChainRow>& rows, std::string_view pool, uint32_t copies,
              std::vector<ReplicaOst> osts, uint64_t imbalancePercent = kImbalancePercent);

  // `turn` spreads consecutive files. `node` is where the writer runs, or empty.
  // Errors: EAGAIN (no suitable chain can take writes now), ENOSPC (those that can are full),
  // EINVAL (a named OST does not exist).
  Result<std::vector<ChainId>> chooseChains(const Component& component, uint64_t turn,
                                            std::string_view node) const;

 private:
  enum class Grade : uint8_t { kHealthy, kDegraded, kFull, kUnusable };  // best first
  struct Chain {
    ChainId id;
    Grade grade = Grade::kUnusable;
    uint32_t head = 0;                     // the first serving member that is active
    uint64_t availableBytes = UINT64_MAX;  // of the fullest member
    std::vector<uint32_t> members;
  };
  // Chains with a weight each. Entry i owns the tickets from ends[i - 1] to before ends[i].
  struct Lottery {
    std::vector<size_t> chains;  // positions in chains_
    std::vector<uint64_t> ends;
    void add(size_t chain, uint64_t weight);
    size_t draw(uint64_t turn) const;
  };
  // The chains of one grade and head: positions [begin, end) in chains_.
  struct Group {
    uint32_t head = 0;
    size_t begin = 0, end = 0;
  };
  struct Tier {
    std::vector<Group> groups;  // by ascending head
    Lottery lottery;
  };
  class Choice;

  const ReplicaOst* findOst(uint32_t index) const;
  Chain assess(const ChainRow& row) const;
  void index();
  const Chain* chooseNamed(uint32_t ost, uint64_t turn, const Choice& choice) const;
  const Chain& bestOf(const Group& group, size_t start, const Choice& choice) const;
  void fill(const Tier& tier, size_t count, uint64_t turn, Choice& choice) const;

  std::vector<ReplicaOst> osts_;  // by ascending index
  std::vector<Chain> chains_;     // by grade, then head; without the unusable ones
  Tier healthy_, degraded_;
  std::map<std::string, Lottery, std::less<>> byNode_;  // healthy chains, by their head's node
  std::map<uint32_t, std::vector<size_t>> byMember_;    // positions in chains_
  bool balanced_ = true;
  bool anyFull_ = false;
};

}  // namespace trainfs::striping
