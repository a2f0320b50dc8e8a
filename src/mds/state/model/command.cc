#include "mds/state/model/command.h"

#include <array>

#include "mds/state/model/record_codec.h"

namespace trainfs::mds {
namespace {

template <DescribedOperation<RecordEncoder>... Ops>
constexpr auto numbersOfOperations(const std::variant<Ops...>* /*type*/) {
  return std::array{Ops::kNumber...};
}

// By the index in the variant. This does not compile unless each operation is fully described.
constexpr auto kOperationNumbers = numbersOfOperations(static_cast<Operation*>(nullptr));

constexpr bool areOperationNumbersUnique() {
  std::array<bool, UINT8_MAX + 1> isUsed{};
  for (const uint8_t number : kOperationNumbers)
    if (std::exchange(isUsed[number], true)) return false;
  return true;
}
static_assert(areOperationNumbersUnique());

}  // namespace

uint8_t operationNumberOf(const Operation& op) {
  return kOperationNumbers[op.index()];
}

FeatureLevel featureLevelOf(const Operation& op) {
  return std::visit([](const auto& each) { return each.featureLevel(); }, op);
}

Growth growthOf(const Operation& op) {
  return std::visit([](const auto& each) { return each.growth(); }, op);
}

Footprint footprintOf(const Operation& op) {
  return std::visit([](const auto& each) { return each.footprint(); }, op);
}

}  // namespace trainfs::mds
