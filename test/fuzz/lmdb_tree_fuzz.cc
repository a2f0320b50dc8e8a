// The pages of an LMDB file: every read ends, stays within the file, and asks before each page.
#include <cstring>
#include <set>

#include "lmdb/lmdb_tree.h"
#include "target.h"

using namespace trainfs;
using fuzz::require;

namespace {

constexpr size_t kPageBytes = 64;

struct SeedNode {
  uint16_t low = 0, flags = 0;
  std::string body;  // a key of one byte, and the value
};

std::string seedPage(uint64_t number, uint16_t kind, const std::vector<SeedNode>& nodes) {
  std::string page(kPageBytes, '\0');
  const auto set = [&](size_t at, auto value) { std::memcpy(&page[at], &value, sizeof value); };
  set(0, number);
  set(10, kind);
  set(12, static_cast<uint16_t>(16 + 2 * nodes.size()));
  uint16_t at = kPageBytes;
  for (size_t i = 0; i < nodes.size(); ++i) {
    at -= 8 + nodes[i].body.size();
    set(16 + 2 * i, at);
    set(at, nodes[i].low);
    set(at + 4, nodes[i].flags);
    set(at + 6, uint16_t{1});
    page.replace(at + 8, nodes[i].body.size(), nodes[i].body);
  }
  return page;
}

}  // namespace

std::vector<std::string> fuzz::seeds() {
  const std::string onPage3("n\3\0\0\0\0\0\0\0", 9);
  return {seedPage(0, 2, {{1, 0, "a1"}}),
          seedPage(0, 1, {{1, 0, "a"}, {2, 0, "m"}}) + seedPage(1, 2, {{1, 0, "a1"}, {0, 0, "b"}}) +
              seedPage(2, 2, {{1, 0, "m2"}, {60, 1, onPage3}}) + std::string(2 * kPageBytes, 'v')};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto file = fuzz::text(data, size);
  std::set<uint64_t> asked;
  const LmdbTree tree(file, kPageBytes, 0, [&](uint64_t page) {
    require(page < size / kPageBytes);
    asked.insert(page);
    return true;
  });
  const auto requireAsked = [&](std::string_view bytes) {
    if (bytes.empty()) return;
    require(asked.contains((bytes.data() - file.data()) / kPageBytes));
    require(asked.contains((&bytes.back() - file.data()) / kPageBytes));
  };
  std::string last;
  tree.salvage({.intact =
                    [&](std::string_view key, std::string_view value) {
                      requireAsked(value);
                      require(key > last);
                      last = key;
                    },
                .lost = [&](const LmdbTree::KeyRange& keys) { require(keys.first >= last); }});
  for (const char* from : {"", "b", "n", "z"}) {
    try {
      if (const auto value = tree.get(from)) requireAsked(*value);
      size_t left = 1000;
      tree.scan(from, "", [&](std::string_view key, std::string_view value) {
        requireAsked(key);
        requireAsked(value);
        return --left != 0;
      });
      LmdbTree::Shrinkage shrinkage;
      tree.touchForChange(from, true, shrinkage);
      tree.touchForErase(from);
      std::set<uint64_t> entered;
      tree.visitPages([&](uint64_t page) { return entered.insert(page).second; });
    } catch (const CorruptPage&) {
      continue;
    }
  }
  return 0;
}
