// libraft's header, which is C that C++ does not take: its checks of sizes define structs inside of
// sizeof. They hold for the library as it is built. Included only in this folder and by tests.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define static_assert(condition, words)
extern "C" {
#include <raft.h>
}
#undef static_assert
