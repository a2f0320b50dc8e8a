// Moves files between tiers by their pins and heat (docs/operators/tiers.md).
#pragma once

#include <memory>

#include "manager/core/policy.h"

namespace trainfs::manager {

std::unique_ptr<Policy> makeTieringPolicy();

}  // namespace trainfs::manager
