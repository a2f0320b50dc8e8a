// Reads one committed tree of a mapped LMDB file, and asks before it touches each page. LMDB itself
// cannot do that: a page that is not in memory blocks its caller. For one unnamed database without
// duplicates, in the format of LMDB 0.9. Used by one thread at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

#include "mds/state/store/store.h"

namespace trainfs::mds {

// get() and scan() throw NotInMemory at a page that they may not touch. They do the same at a
// corrupt page, so that LMDB reads it and reports the error.
class LmdbTree final : public View {
 public:
  static constexpr uint64_t kNoRoot = UINT64_MAX;  // of an empty tree
  using MayTouch = std::function<bool(uint64_t page)>;

  // The tree's pages in `file` must not change while this exists. `pageBytes` is at least 32.
  LmdbTree(std::string_view file, size_t pageBytes, uint64_t root, MayTouch mayTouch)
      : file_(file), pageBytes_(pageBytes), root_(root), mayTouch_(std::move(mayTouch)) {}

  std::optional<std::string_view> get(std::string_view key) const override;
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override;

 private:
  class Page;
  class Cursor;

  std::string_view touch(uint64_t first, uint64_t count) const;

  const std::string_view file_;
  const size_t pageBytes_;
  const uint64_t root_;
  const MayTouch mayTouch_;
};

}  // namespace trainfs::mds
