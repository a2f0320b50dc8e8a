#include "client/oss/parity/block_plan.h"

#include <cstdint>
#include <optional>

namespace trainfs::client {

namespace {

// K blocks and a table, none worse than `worst`. Data fragments come first among equals, because a
// sequential read needs them anyway.
std::optional<BlockPlan> planFewest(const BlockColumn& column, Supply worst) {
  BlockPlan plan{.step = BlockPlan::Step::kDecode};
  uint32_t blocks = 0;
  uint32_t tables = 0;
  const auto take = [&plan](Supply supply, uint32_t fragment, uint32_t& fetches) {
    if (supply != Supply::kPresent) plan.step = BlockPlan::Step::kFetch;
    if (supply > Supply::kComing) fetches |= 1U << fragment;
  };
  for (uint8_t rank = 0; rank <= static_cast<uint8_t>(worst); ++rank) {
    const auto supply = static_cast<Supply>(rank);
    for (uint32_t i = 0; i < column.code.fragments(); ++i) {
      if (i != column.wanted && blocks < column.code.data && column.blocks.at(i) == supply) {
        ++blocks;
        take(supply, i, plan.blocks);
      }
      if (i >= column.code.data && tables == 0 && column.tables.at(i) == supply) {
        ++tables;
        take(supply, i, plan.tables);
      }
    }
  }
  if (blocks < column.code.data || tables == 0) return std::nullopt;
  return plan;
}

// Everything that is absent and not worse than `worst`.
std::optional<BlockPlan> planRest(const BlockColumn& column, Supply worst) {
  BlockPlan plan;
  bool any = false;
  const auto take = [&](Supply supply, uint32_t fragment, uint32_t& fetches) {
    if (supply == Supply::kPresent || supply > worst) return;
    any = true;
    if (supply != Supply::kComing) fetches |= 1U << fragment;
  };
  for (uint32_t i = 0; i < column.code.fragments(); ++i) {
    take(column.blocks.at(i), i, plan.blocks);
    if (i >= column.code.data) take(column.tables.at(i), i, plan.tables);
  }
  return any ? std::optional(plan) : std::nullopt;
}

// A block or table is valid for its OST, but not what was encoded. Any further one may help.
BlockPlan planAfterMismatch(const BlockColumn& column) {
  if (const auto plan = planRest(column, Supply::kReady)) return *plan;
  if (column.present() > column.failedWith) return {.step = BlockPlan::Step::kDecode};
  if (const auto plan = planRest(column, Supply::kDoubtful)) return *plan;
  const bool anyDown = planRest(column, Supply::kDown).has_value();
  return {.step = anyDown ? BlockPlan::Step::kWaitForMembers : BlockPlan::Step::kFail};
}

}  // namespace

uint32_t BlockColumn::present() const {
  uint32_t count = 0;
  for (uint32_t i = 0; i < code.fragments(); ++i) {
    if (blocks.at(i) == Supply::kPresent) ++count;
    if (i >= code.data && tables.at(i) == Supply::kPresent) ++count;
  }
  return count;
}

BlockPlan planBlock(const BlockColumn& column) {
  const Supply own = column.blocks.at(column.wanted);
  const BlockPlan fetchOwn{.blocks = 1U << column.wanted};
  if (own == Supply::kPresent) return {.step = BlockPlan::Step::kCopy};
  if (own == Supply::kComing) return {};
  if (own == Supply::kReady) return fetchOwn;
  if (column.failedWith != 0) return planAfterMismatch(column);
  if (const auto plan = planFewest(column, Supply::kReady)) return *plan;
  if (own <= Supply::kDoubtful) return fetchOwn;
  if (const auto plan = planFewest(column, Supply::kDoubtful)) return *plan;
  const bool mayHelp = own == Supply::kDown || planFewest(column, Supply::kDown).has_value();
  return {.step = mayHelp ? BlockPlan::Step::kWaitForMembers : BlockPlan::Step::kFail};
}

}  // namespace trainfs::client
