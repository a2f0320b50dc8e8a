// Which chains a new component gets. Pure: what is known of the OSTs comes in, a list of chains
// goes out.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::striping {

struct OstSpace {
  uint32_t index = 0;
  bool active = false;
  uint64_t totalBytes = 0, availableBytes = 0;
  uint64_t files = 0, freeFiles = 0;  // 0 of 0: its file system makes inodes as they are needed
  bool eligible = true;  // false: not in the pool, and so for those only who ask for it by name
  uint64_t report = 0;   // grows with each report of the OST, also if its space is unchanged
};

// OSTs are about equally full as long as the free space of any two differs by no more than this
// share of the greatest. As Lustre's qos_threshold_rr.
inline constexpr uint64_t kImbalancePercent = 17;

// Either way an OST gets no new objects unless asked for by name.
bool lacksBytes(const OstSpace& ost);   // less than 1 % and less than 1 GiB available
bool lacksInodes(const OstSpace& ost);  // less than 1 % and less than 65,536 free
// The OST may get new objects without being asked for by name.
bool isUsable(const OstSpace& ost);

// Chooses among a fixed set of OSTs. Construction sorts them; after that the cost of a choice
// depends on its number of stripes, not on the number of OSTs.
class Placer {
 public:
  explicit Placer(const std::vector<OstSpace>& osts, uint64_t imbalancePercent = kImbalancePercent);

  // Chains for one component. `turn` makes consecutive files start at different OSTs (round robin,
  // as long as the OSTs are about equally full; otherwise weighted by free space, derived from
  // `turn` alone). OSTs that are not eligible, lack bytes or inodes, of which nothing is known, or
  // that are inactive are passed over unless asked for by name. stripeCountAll means every usable
  // OST, and a count above the number of usable OSTs means all. Errors: ENOSPC (no usable OST),
  // EINVAL (a named OST does not exist, or stripeOffset names none).
  Result<std::vector<ChainId>> chooseChains(const Component& component, uint64_t turn) const;

  // Whether any eligible OST is active.
  bool anyServes() const { return anyServes_; }

 private:
  std::vector<ChainId> following(size_t start, size_t count) const;
  std::vector<ChainId> weighted(size_t count, uint64_t turn) const;

  std::vector<uint32_t> known_, usable_;  // ascending indexes
  // usable_[i] owns the lottery tickets from firstTickets_[i] to before firstTickets_[i + 1].
  std::vector<uint64_t> firstTickets_{0};
  bool balanced_ = true;
  bool anyServes_ = false;
};

// The layout with its first component instantiated; later ones stay empty. With no eligible OST
// active the layout is returned as it is, so that files can be created and get their chains at the
// first write; so is one that begins on the MDT.
Result<Layout> place(Layout layout, const std::vector<OstSpace>& osts, uint64_t turn);

// Gives the component its chains; no object exists yet.
void setChains(Component& component, std::vector<ChainId> chains);

// Makes the component stop asking by name for OSTs that are gone. A list is dropped as a whole.
template <typename IsGone>
void dropNamedOsts(Component& component, IsGone isGone) {
  if (std::ranges::any_of(component.ostList, isGone)) component.ostList.clear();
  if (component.stripeOffset != kAnyOst && isGone(component.stripeOffset))
    component.stripeOffset = kAnyOst;
}

// Fills in what an inherited or given layout leaves open: generation 1, default component.
Layout defaultLayout();  // one component [0, EOF), 4 MiB, one stripe

}  // namespace trainfs::striping
