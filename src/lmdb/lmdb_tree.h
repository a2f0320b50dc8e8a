// Reads one committed tree of a mapped LMDB file, and asks before it touches each page. LMDB itself
// cannot do that: a page that is not in memory blocks its caller. For one unnamed database without
// duplicates, in the format of LMDB 0.9. Used by one thread at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "lmdb/page_errors.h"

namespace trainfs {

// Throws NotInMemory at a page that it may not touch, and CorruptPage at an invalid one.
class LmdbTree {
 public:
  static constexpr uint64_t kNoRoot = UINT64_MAX;  // of an empty tree
  using MayTouch = std::function<bool(uint64_t page)>;
  using Visit = std::function<bool(std::string_view key, std::string_view value)>;

  // The tree's pages in `file` must not change while this exists. `pageBytes` is at least 32.
  LmdbTree(std::string_view file, size_t pageBytes, uint64_t root, MayTouch mayTouch)
      : file_(file), pageBytes_(pageBytes), root_(root), mayTouch_(std::move(mayTouch)) {}

  std::optional<std::string_view> get(std::string_view key) const;
  // Visits the keys from `from` on, while they start with `prefix` and `visit` returns true.
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const;
  // The same, but it does not touch the pages of large values.
  void scanKeys(std::string_view from, std::string_view prefix,
                const std::function<bool(std::string_view key)>& visit) const;
  void visitLast(const Visit& visit) const;

  struct KeyRange {
    std::string first;
    std::optional<std::string> end;  // nothing: it has no limit

    bool contains(std::string_view key) const { return key >= first && (!end || key < *end); }
  };
  struct Salvage {
    std::function<void(std::string_view key, std::string_view value)> intact;
    std::function<void(KeyRange keys)> lost;
  };
  // Reports the whole tree in ascending order, and goes on after a corrupt page.
  void salvage(const Salvage& report) const;

  // What the changes of one transaction have taken from the leaf that they touched last.
  struct Shrinkage {
    uint64_t leaf = kNoRoot;
    size_t bytes = 0;
  };
  // Touches the pages that LMDB reads to replace or erase that key. These include the neighbours
  // of the leaf if LMDB may merge it with one.
  void touchForChange(std::string_view key, bool erases, Shrinkage& shrinkage) const;
  // For a transaction whose changes are not in the order of their keys.
  void touchForErase(std::string_view key) const;
  // From the root down, including the pages of large values. It enters a page only if `enter`
  // returns true, which it may do once for each.
  void visitPages(const std::function<bool(uint64_t page)>& enter) const;
  // In a file that is not mapped.
  static uint64_t offsetOfFirstKey(uint64_t root,
                                   const std::function<std::string(uint64_t page)>& read);

 private:
  class Page;
  class Cursor;

  std::string_view touch(uint64_t first, uint64_t count) const;
  void salvage(uint64_t number, size_t depth, const KeyRange& keys, const Salvage& report) const;

  const std::string_view file_;
  const size_t pageBytes_;
  const uint64_t root_;
  const MayTouch mayTouch_;
};

}  // namespace trainfs
