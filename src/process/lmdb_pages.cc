#include "process/lmdb_pages.h"

#include <cstring>
#include <filesystem>
#include <fstream>
#include <optional>
#include <stdexcept>
#include <string_view>
#include <vector>

namespace trainfs {
namespace {

struct PageHead {
  uint64_t number;
  uint16_t pad, flags;
  uint16_t lower, upper;  // bytes: offsets of nodes end, nodes begin. Overflow: how many pages
};
struct NodeHead {
  uint32_t low;    // leaf: bytes of the value; branch: the child
  uint16_t flags;  // branch: the child's upper bits
  uint16_t keyBytes;
};
constexpr uint16_t kBranchPage = 1, kLeafPage = 2, kOverflowPage = 4;
constexpr uint16_t kValueOverflows = 1;
constexpr uint64_t kMetaPages = 2, kNoPage = UINT64_MAX;
constexpr uint16_t kDepthMax = 32;

template <typename T>
T valueAt(std::string_view bytes, size_t offset = 0) {
  T value;
  std::memcpy(&value, bytes.data() + offset, sizeof value);
  return value;
}

void require(bool good, uint64_t page, const char* wrong) {
  if (!good) throw std::runtime_error("page " + std::to_string(page) + " " + wrong);
}

// Throws std::runtime_error.
class PageWalk {
 public:
  explicit PageWalk(const std::string& path)
      : file_(path, std::ios::binary), fileBytes_(std::filesystem::file_size(path)) {}

  void run() {
    auto meta = newestMeta();
    met_.resize(meta.lastPage + 1);
    for (auto& table : meta.tables) {
      ofFreePages_ = &table == &meta.tables[0];
      if (table.root == kNoPage) continue;
      require(table.depth >= 1 && table.depth <= kDepthMax, 0, "has an invalid tree depth");
      meet(table.root, 0);
      walk(table.root, table.depth, {});
    }
  }

 private:
  struct Keys {  // that belong below a page
    std::optional<std::string_view> first, end;
  };
  struct Node {
    NodeHead head;
    std::string_view key, rest;  // of its page
  };

  LmdbMeta newestMeta() {
    auto first = valueAt<LmdbMeta>(read(0, sizeof(LmdbMeta)));
    pageBytes_ = first.tables[0].pad;
    require(
        first.magic == kLmdbMagic && pageBytes_ >= sizeof first && pageBytes_ <= kLmdbPageBytesMax,
        0, "is not a meta page");
    auto second = valueAt<LmdbMeta>(read(1, sizeof(LmdbMeta)));
    auto& newest = second.transaction > first.transaction ? second : first;
    // The last ones may be free, and never written.
    require(newest.lastPage / 2 <= fileBytes_ / pageBytes_, newest.lastPage, "is missing");
    return newest;
  }

  void walk(uint64_t number, uint16_t depth, Keys keys) {
    const bool isLeaf = depth == 1;
    const auto page = read(number, pageBytes_);
    const auto nodes = nodesOf(page, number, isLeaf);
    requireOrder(nodes, number, isLeaf, keys);
    for (size_t i = 0; i < nodes.size(); ++i) {
      if (isLeaf) {
        checkValue(nodes[i], number);
        continue;
      }
      uint64_t child = nodes[i].head.low | uint64_t{nodes[i].head.flags} << 32;
      meet(child, number);
      walk(child, depth - 1,
           {i == 0 ? keys.first : nodes[i].key,
            i + 1 == nodes.size() ? keys.end : nodes[i + 1].key});
    }
  }

  std::vector<Node> nodesOf(std::string_view page, uint64_t number, bool isLeaf) const {
    auto head = valueAt<PageHead>(page);
    size_t nodesLeast = isLeaf || ofFreePages_ ? 1 : 2;
    require(head.number == number && head.flags == (isLeaf ? kLeafPage : kBranchPage) &&
                head.lower >= sizeof head + 2 * nodesLeast && head.lower % 2 == 0 &&
                head.lower <= head.upper && head.upper <= page.size(),
            number, "has an invalid header");
    std::vector<Node> nodes;
    for (size_t slot = sizeof head; slot < head.lower; slot += 2) {
      size_t at = valueAt<uint16_t>(page, slot);
      require(at >= head.upper && at + sizeof(NodeHead) <= page.size(), number,
              "has a record outside the page");
      auto node = valueAt<NodeHead>(page, at);
      auto rest = page.substr(at + sizeof node);
      require(node.keyBytes <= rest.size(), number, "has a key that is too long");
      nodes.push_back({node, rest.substr(0, node.keyBytes), rest.substr(node.keyBytes)});
    }
    return nodes;
  }

  // The first key of a branch says nothing. Those of free pages are numbers of transactions.
  void requireOrder(const std::vector<Node>& nodes, uint64_t number, bool isLeaf, Keys keys) const {
    auto isLess = [&](std::string_view a, std::string_view b) {
      return ofFreePages_ ? valueAt<uint64_t>(a) < valueAt<uint64_t>(b) : a < b;
    };
    const size_t first = isLeaf ? 0 : 1;
    for (size_t i = first; i < nodes.size(); ++i) {
      auto key = nodes[i].key;
      require(ofFreePages_ ? key.size() == sizeof(uint64_t) : !key.empty(), number,
              "has a key of invalid length");
      bool follows =
          i == first ? !keys.first || !isLess(key, *keys.first) : isLess(nodes[i - 1].key, key);
      require(follows && (!keys.end || isLess(key, *keys.end)), number, "has keys out of order");
    }
  }

  void checkValue(const Node& node, uint64_t leaf) {
    const uint64_t bytes = node.head.low;
    const bool overflows = node.head.flags == kValueOverflows;
    require(overflows || node.head.flags == 0, leaf, "has a record of an unknown type");
    require((overflows ? sizeof(uint64_t) : bytes) <= node.rest.size(), leaf,
            "has a value that is too long");
    if (!overflows) {
      if (ofFreePages_) meetFree(node.rest.substr(0, bytes), leaf);
      return;
    }
    auto first = valueAt<uint64_t>(node.rest);
    meet(first, leaf);
    auto value = read(first, sizeof(PageHead) + bytes);
    auto head = valueAt<PageHead>(value);
    uint64_t pages = head.lower | uint64_t{head.upper} << 16;
    require(
        head.number == first && head.flags == kOverflowPage && value.size() <= pages * pageBytes_,
        first, "has an invalid header");
    for (uint64_t i = 1; i < pages; ++i) meet(first + i, first);
    if (ofFreePages_) meetFree(std::string_view(value).substr(sizeof head), first);
  }

  // How many, then their numbers.
  void meetFree(std::string_view list, uint64_t page) {
    size_t places = list.size() / sizeof(uint64_t);
    require(places != 0 && valueAt<uint64_t>(list) < places, page,
            "has a free list that is too long");
    for (size_t i = 1; i <= valueAt<uint64_t>(list); ++i)
      meet(valueAt<uint64_t>(list, i * sizeof(uint64_t)), page);
  }

  void meet(uint64_t page, uint64_t from) {
    require(page >= kMetaPages && page < met_.size(), from, "refers to a page outside the file");
    require(!met_[page], page, "is used twice, or is both used and free");
    met_[page] = true;
  }

  std::string read(uint64_t page, uint64_t bytes) {
    require(page * pageBytes_ + bytes <= fileBytes_, page, "is truncated");
    std::string content(bytes, '\0');
    file_.seekg(page * pageBytes_).read(content.data(), bytes);
    require(file_.good(), page, "cannot be read");
    return content;
  }

  std::ifstream file_;
  const uint64_t fileBytes_;
  uint64_t pageBytes_ = 0;
  bool ofFreePages_ = false;  // the tree that is being walked
  std::vector<bool> met_;
};

}  // namespace

std::string checkLmdbPages(const std::string& directory) {
  auto path = directory + "/data.mdb";
  try {
    PageWalk(path).run();
    return "";
  } catch (const std::runtime_error& wrong) {
    return path + ": " + wrong.what();
  }
}

}  // namespace trainfs
