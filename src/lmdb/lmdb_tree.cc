#include "lmdb/lmdb_tree.h"

#include <array>
#include <cstring>
#include <vector>

#include "lmdb/key_order.h"

namespace trainfs {
namespace {

// MDB_page and MDB_node. The header of a page is followed by the offsets of its nodes.
struct TreePageHeader {
  uint64_t number;
  uint16_t pad, flags, offsetsEnd, nodesBegin;
};
struct TreeNodeHeader {
  uint16_t low, high;  // of the child's number or the value's size
  uint16_t flags;      // in a branch: bits 32 to 47 of the child's number
  uint16_t keyBytes;
};
static_assert(sizeof(TreePageHeader) == 16 && sizeof(TreeNodeHeader) == 8);

constexpr uint16_t kTreePageKindMask = 0x6f, kTreeBranch = 1, kTreeLeaf = 2;
constexpr uint16_t kTreeValueOverflows = 1;  // the node has the number of the value's first page
constexpr size_t kTreeDepthMax = 32, kTreeKeyBytesMax = 511;
constexpr size_t kTreeOverflowCountOffset = 12;  // in the first page of a large value

}  // namespace

// A branch or a leaf, with at least one node.
class LmdbTree::Page {
 public:
  Page() = default;
  Page(const LmdbTree& tree, uint64_t number) : Page(tree.touch(number, 1), number) {}
  Page(std::string_view bytes, uint64_t number) : bytes_(bytes), number_(number) {
    const auto header = field<TreePageHeader>(0);
    const auto kind = header.flags & kTreePageKindMask;
    if (header.number != number || (kind != kTreeBranch && kind != kTreeLeaf) ||
        header.offsetsEnd < sizeof header + sizeof(uint16_t))
      throw CorruptPage(number);
    isLeaf_ = kind == kTreeLeaf;
    size_ = (header.offsetsEnd - sizeof header) / sizeof(uint16_t);
  }

  bool isLeaf() const { return isLeaf_; }
  size_t size() const { return size_; }
  uint64_t number() const { return number_; }
  size_t nodeBytes() const { return bytes_.size() - field<TreePageHeader>(0).nodesBegin; }

  std::string_view key(size_t index) const {
    const size_t at = offsetOf(index);
    return slice(at + sizeof(TreeNodeHeader), field<TreeNodeHeader>(at).keyBytes);
  }

  uint64_t child(size_t index) const {
    const auto node = field<TreeNodeHeader>(offsetOf(index));
    return uint64_t{node.low} | uint64_t{node.high} << 16 | uint64_t{node.flags} << 32;
  }

  std::string_view value(const LmdbTree& tree, size_t index) const {
    const size_t at = offsetOf(index);
    const auto node = field<TreeNodeHeader>(at);
    const size_t length = size_t{node.low} | size_t{node.high} << 16;
    const size_t afterKey = at + sizeof node + node.keyBytes;
    if (node.flags == 0) return slice(afterKey, length);
    if (node.flags != kTreeValueOverflows) throw CorruptPage(number_);
    const size_t pages = (sizeof(TreePageHeader) + length - 1) / tree.pageBytes_ + 1;
    return tree.touch(field<uint64_t>(afterKey), pages).substr(sizeof(TreePageHeader), length);
  }

  // The first page of a large value.
  std::optional<uint64_t> overflow(size_t index) const {
    const size_t at = offsetOf(index);
    const auto node = field<TreeNodeHeader>(at);
    if (node.flags != kTreeValueOverflows) return std::nullopt;
    return field<uint64_t>(at + sizeof node + node.keyBytes);
  }

  // A page without a checksum may be corrupt although it has a valid header.
  bool isAscendingWithin(const KeyRange& keys) const {
    std::string_view last;
    for (size_t i = 0; i < size_; ++i) {
      const auto next = key(i);
      if (i == 0 && !isLeaf_) continue;
      if (next <= last || next.size() > kTreeKeyBytesMax || !keys.contains(next)) return false;
      last = next;
    }
    return true;
  }

  // In a leaf, the first key that is not less than `wanted`, or size(). In a branch, the child that
  // covers `wanted`; the first child has no key.
  size_t find(std::string_view wanted) const {
    size_t begin = isLeaf_ ? 0 : 1;
    for (size_t end = size_; begin < end;) {
      const size_t middle = begin + (end - begin) / 2;
      const int order = compareKeys(key(middle), wanted);
      if (order == 0) return middle;
      if (order < 0)
        begin = middle + 1;
      else
        end = middle;
    }
    return isLeaf_ ? begin : begin - 1;
  }

 private:
  std::string_view slice(size_t offset, size_t length) const {
    if (offset > bytes_.size() || length > bytes_.size() - offset) throw CorruptPage(number_);
    return {bytes_.data() + offset, length};
  }

  template <typename T>
  T field(size_t offset) const {
    T value;
    const auto bytes = slice(offset, sizeof value);
    std::memcpy(&value, bytes.data(), bytes.size());
    return value;
  }

  size_t offsetOf(size_t index) const {
    return field<uint16_t>(sizeof(TreePageHeader) + index * sizeof(uint16_t));
  }

  std::string_view bytes_;
  uint64_t number_ = 0;
  uint32_t size_ = 0;
  bool isLeaf_ = false;
};

// The path from the root to a position in a leaf.
class LmdbTree::Cursor {
 public:
  Cursor(const LmdbTree& tree, std::string_view key)
      : tree_(tree), pagesLeft_(tree.file_.size() / tree.pageBytes_) {
    for (uint64_t number = tree.root_;; number = last().page.child(last().index)) {
      push(number);
      last().index = last().page.find(key);
      if (last().page.isLeaf()) break;
    }
  }

  bool isPastLeaf() const { return last().index == last().page.size(); }
  std::string_view key() const { return last().page.key(last().index); }
  std::string_view value() const { return last().page.value(tree_, last().index); }
  void advance() { ++last().index; }
  const Page& leaf() const { return last().page; }

  void touchNeighbours() const {
    for (size_t level = 0; level + 1 < depth_; ++level) {
      const auto& [page, index] = path_[level];
      if (index > 0) tree_.touch(page.child(index - 1), 1);
      if (index + 1 < page.size()) tree_.touch(page.child(index + 1), 1);
    }
  }

  // False at the end of the tree.
  bool enterNextLeaf() {
    while (last().index == last().page.size()) {
      if (--depth_ == 0) return false;
      ++last().index;
    }
    while (!last().page.isLeaf()) push(last().page.child(last().index));
    return true;
  }

 private:
  struct Level {
    Page page;
    size_t index = 0;
  };

  Level& last() { return path_[depth_ - 1]; }
  const Level& last() const { return path_[depth_ - 1]; }
  void push(uint64_t number) {
    if (depth_ == path_.size() || pagesLeft_ == 0) throw CorruptPage(number);
    --pagesLeft_;
    path_[depth_] = {.page = Page(tree_, number)};
    ++depth_;
  }

  const LmdbTree& tree_;
  std::array<Level, kTreeDepthMax> path_;
  size_t depth_ = 0;
  uint64_t pagesLeft_;  // only a corrupt tree leads to a page twice
};

std::string_view LmdbTree::touch(uint64_t first, uint64_t count) const {
  const uint64_t pages = file_.size() / pageBytes_;
  if (first >= pages || count > pages - first) throw CorruptPage(first, "is missing");
  for (uint64_t page = first; page < first + count; ++page)
    if (!mayTouch_(page)) throw NotInMemory();
  return file_.substr(first * pageBytes_, count * pageBytes_);
}

std::optional<std::string_view> LmdbTree::get(std::string_view key) const {
  if (root_ == kNoRoot) return std::nullopt;
  const Cursor cursor(*this, key);
  if (cursor.isPastLeaf() || cursor.key() != key) return std::nullopt;
  return cursor.value();
}

void LmdbTree::scan(std::string_view from, std::string_view prefix, const Visit& visit) const {
  if (root_ == kNoRoot) return;
  for (Cursor cursor(*this, from); !cursor.isPastLeaf() || cursor.enterNextLeaf(); cursor.advance())
    if (const auto key = cursor.key(); !key.starts_with(prefix) || !visit(key, cursor.value()))
      return;
}

void LmdbTree::scanKeys(std::string_view from, std::string_view prefix,
                        const std::function<bool(std::string_view)>& visit) const {
  if (root_ == kNoRoot) return;
  for (Cursor cursor(*this, from); !cursor.isPastLeaf() || cursor.enterNextLeaf(); cursor.advance())
    if (const auto key = cursor.key(); !key.starts_with(prefix) || !visit(key)) return;
}

void LmdbTree::visitLast(const Visit& visit) const {
  if (root_ == kNoRoot) return;
  const Page leaf = Cursor(*this, std::string(kTreeKeyBytesMax, '\xff')).leaf();
  visit(leaf.key(leaf.size() - 1), leaf.value(*this, leaf.size() - 1));
}

void LmdbTree::salvage(const Salvage& report) const {
  if (root_ != kNoRoot) salvage(root_, 0, {}, report);
}

void LmdbTree::salvage(uint64_t number, size_t depth, const KeyRange& keys,
                       const Salvage& report) const {
  Page page;
  try {
    page = Page(*this, number);
    if (depth == kTreeDepthMax || !page.isAscendingWithin(keys)) throw CorruptPage(number);
  } catch (const CorruptPage&) {
    return report.lost(keys);
  }
  for (size_t i = 0; i < page.size(); ++i) {
    if (!page.isLeaf()) {
      KeyRange below = keys;
      if (i > 0) below.first = page.key(i);
      if (i + 1 < page.size()) below.end = page.key(i + 1);
      salvage(page.child(i), depth + 1, below, report);
      continue;
    }
    const std::string key(page.key(i));
    std::optional<std::string_view> value;
    try {
      value = page.value(*this, i);
    } catch (const CorruptPage&) {
      report.lost({key, key + '\0'});
    }
    if (value) report.intact(key, *value);
  }
}

void LmdbTree::touchForErase(std::string_view key) const {
  if (root_ != kNoRoot) Cursor(*this, key).touchNeighbours();
}

// LMDB rebalances a leaf that is less than a quarter full.
void LmdbTree::touchForChange(std::string_view key, bool erases, Shrinkage& shrinkage) const {
  if (root_ == kNoRoot) return;
  const Cursor cursor(*this, key);
  if (cursor.isPastLeaf() || cursor.key() != key) return;
  if (shrinkage.leaf != cursor.leaf().number()) shrinkage = {.leaf = cursor.leaf().number()};
  shrinkage.bytes += sizeof(TreeNodeHeader) + key.size() + cursor.value().size() + 1;
  if (erases && cursor.leaf().nodeBytes() < shrinkage.bytes + pageBytes_ / 4)
    cursor.touchNeighbours();
}

void LmdbTree::visitPages(const std::function<bool(uint64_t)>& enter) const {
  const uint64_t pages = file_.size() / pageBytes_;
  const auto enters = [&](uint64_t number) {
    if (number >= pages) throw CorruptPage(number, "is missing");
    return enter(number);
  };
  // A value that has shrunk within a transaction has more pages than it needs.
  const auto visitValue = [&](uint64_t first) {
    uint32_t count = 0;
    std::memcpy(&count, touch(first, 1).data() + kTreeOverflowCountOffset, sizeof count);
    for (uint64_t i = 1; i < count; ++i) enters(first + i);
  };
  if (root_ == kNoRoot || !enters(root_)) return;
  for (std::vector<uint64_t> waiting{root_}; !waiting.empty();) {
    const Page page(*this, waiting.back());
    waiting.pop_back();
    for (size_t i = 0; i < page.size(); ++i) {
      const auto below = page.isLeaf() ? page.overflow(i) : page.child(i);
      if (!below || !enters(*below)) continue;
      if (page.isLeaf())
        visitValue(*below);
      else
        waiting.push_back(*below);
    }
  }
}

uint64_t LmdbTree::offsetOfFirstKey(uint64_t root,
                                    const std::function<std::string(uint64_t)>& read) {
  for (uint64_t number = root, depth = 0; depth < kTreeDepthMax; ++depth) {
    const std::string bytes = read(number);
    const Page page(bytes, number);
    if (page.isLeaf()) return number * bytes.size() + (page.key(0).data() - bytes.data());
    number = page.child(0);
  }
  throw CorruptPage(root);
}

}  // namespace trainfs
