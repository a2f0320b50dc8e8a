// Shared by the tests of Ring, which run on both back ends.
#pragma once

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "trainfs/base/io_backend.h"

namespace trainfs::test {

// Repeats the calling test case for each back end. Call it once per case.
inline IoBackend eachIoBackend() {
  return GENERATE(IoBackend::kAuto, IoBackend::kEpoll);
}

}  // namespace trainfs::test
