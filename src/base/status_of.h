// Turns a Result into a Status, for a caller that needs only the error.
#pragma once

#include "trainfs/result.h"

namespace trainfs {

template <typename T>
Status statusOf(const Result<T>& result) {
  return result ? Status(Done{}) : Status(result.error());
}

}  // namespace trainfs
