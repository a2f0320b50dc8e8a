// Precompiled for unit tests with several sources; see src/pch/standard.h.
#pragma once

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include "pch/standard.h"
