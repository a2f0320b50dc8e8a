// Blocks that go from one thread to another.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cstdlib>
#include <cstring>
#include <set>
#include <thread>

#include "client/oss/data_client.h"
#include "fuse_client/block_pool.h"

namespace trainfs::block_pool_test {

using namespace trainfs::client;

TEST_CASE("blocks that another thread has left are used again, each by one, and not all are kept") {
  for (size_t bytes : {1, 25, 56, 1016}) {
    std::set<void*> taken, kept;
    auto takeMany = [&] {
      taken.clear();
      for (int i = 0; i < 2000; ++i) taken.insert(std::memset(takeBlock(bytes), 0xff, bytes));
      CHECK(taken.size() == 2000);
    };
    takeMany();
    std::thread([&] {
      for (void* block : taken) keepBlock(block) ? void(kept.insert(block)) : std::free(block);
    }).join();
    CHECK(kept.size() < 1200);
    takeMany();
    CHECK(std::ranges::count_if(taken, [&](void* block) { return kept.contains(block); }) >= 512);
    for (void* block : taken) std::free(block);
  }
  CHECK(!keepBlock(nullptr));
}

TEST_CASE("the pool fits the plan of a read of 16 stripes") {
  CHECK(16 * sizeof(ReadPiece) <= kPooledBytesMax);
}

}  // namespace trainfs::block_pool_test
