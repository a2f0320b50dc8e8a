// Why a read of an LMDB file does not go on.
#pragma once

#include <cstdint>
#include <exception>
#include <stdexcept>
#include <string>

namespace trainfs {

struct CorruptPage final : std::runtime_error {
  explicit CorruptPage(uint64_t page, const char* wrong = "is not a valid page of the tree")
      : std::runtime_error("page " + std::to_string(page) + " " + wrong) {}
};

// The reader has asked not to wait for the disk.
struct NotInMemory final : std::exception {};

}  // namespace trainfs
