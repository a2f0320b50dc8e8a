#include <sys/mman.h>

#include <algorithm>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <random>
#include <thread>

#include "client/memory_cache/memory_cache.h"
#include "client/memory_cache/usable_memory.h"

using namespace trainfs;
using namespace trainfs::client;

namespace {

using CachedFile = MemoryCache::File;
using DataSet = std::vector<std::unique_ptr<CachedFile>>;
using Ranges = std::vector<FileRange>;

// Tests of eviction never touch the memory, so they can use a large cache.
struct CacheUser {
  static constexpr uint64_t kLimitBytes = 512 * kMiB, kFileBytes = 16 * kMiB;
  static constexpr uint64_t kShardedBytes = 3 * kGiB;  // a limit with three shards
  std::shared_ptr<MemoryCache> cache = std::make_shared<MemoryCache>();

  MemoryCache::Stay stay = MemoryCache::Stay::kLasting;

  CacheUser() { cache->setLimit(kLimitBytes); }

  DataSet dataSet(uint64_t bytes) const {
    DataSet files(bytes / kFileBytes);
    for (auto& file : files) file = std::make_unique<CachedFile>(cache, kFileBytes);
    return files;
  }

  // Returns the bytes that were missing.
  uint64_t read(CachedFile& file, FileRange range, int fill = -1) const {
    Ranges gaps{range};
    std::vector<MemoryCache::Block> found;
    cache->find(file, gaps, &found);
    uint64_t missed = 0;
    for (const FileRange gap : gaps) {
      missed += gap.lengthBytes;
      for (uint64_t at = gap.offsetBytes; at < gap.endBytes();) {
        const auto block = cache->reserve(file, {at, std::min(kMiB, gap.endBytes() - at)}, stay);
        if (!block) break;
        if (fill >= 0) std::memset(block->memory.get(), fill, block->range.lengthBytes);
        cache->insert(file, *block);
        at = block->range.endBytes();
      }
    }
    return missed;
  }

  // Returns the hit rate in percent.
  uint64_t epoch(const DataSet& files) const {
    uint64_t missed = 0;
    for (const auto& file : files) missed += read(*file, {0, kFileBytes});
    CHECK(cache->usedBytes() <= cache->limitBytes());
    return 100 - 100 * missed / (files.size() * kFileBytes);
  }

  std::vector<MemoryCache::Block> find(CachedFile& file, FileRange range) const {
    Ranges gaps{range};
    std::vector<MemoryCache::Block> found;
    cache->find(file, gaps, &found);
    return found;
  }
};

bool holdsOnly(const MemoryCache::Block& block, int value) {
  const std::vector<std::byte> expected(block.range.lengthBytes, static_cast<std::byte>(value));
  return std::memcmp(block.memory.get(), expected.data(), expected.size()) == 0;
}

// What the kernel's reclaim does to the pages that begin in the block.
void reclaim(const MemoryCache::Block& block, int advice) {
  const auto begin = (reinterpret_cast<uintptr_t>(block.memory.get()) + 65535) / 65536 * 65536;
  madvise(reinterpret_cast<void*>(begin), 65536, advice);
}

// A directory with the kernel's files.
struct FakeRoot {
  std::string path = std::filesystem::temp_directory_path() / "root.XXXXXX";

  FakeRoot() { REQUIRE(mkdtemp(path.data()) != nullptr); }
  ~FakeRoot() { std::filesystem::remove_all(path); }
  void write(const std::string& name, const std::string& text) const {
    const std::filesystem::path file = path + name;
    std::filesystem::create_directories(file.parent_path());
    std::ofstream(file) << text;
  }
};

// Of the address space of all memory caches, what counts against the commit limit.
uint64_t committedBytes() {
  uint64_t bytes = 0, sizeKib = 0;
  std::ifstream maps("/proc/self/smaps");
  for (std::string line; std::getline(maps, line);) {
    if (line.starts_with("Size:")) sizeKib = std::stoull(line.substr(5));
    const auto has = [&](const char* flag) { return line.find(flag) != std::string::npos; };
    if (has("VmFlags:") && has(" dc") && has(" ac")) bytes += sizeKib * kKiB;
  }
  return bytes;
}

}  // namespace

TEST_CASE("data with a brief stay neither grows the cache nor displaces other data") {
  CacheUser user;
  const auto kept = user.dataSet(256 * kMiB), passing = user.dataSet(2 * kGiB);
  user.epoch(kept);
  const uint64_t usedBytes = user.cache->usedBytes();
  user.stay = MemoryCache::Stay::kBrief;
  user.read(*passing.front(), {0, kMiB});
  const auto unread = user.find(*passing.front(), {0, kMiB});
  CHECK(user.epoch(passing) <= 1);
  CHECK(user.cache->usedBytes() - usedBytes < 48 * kMiB);
  CHECK(user.read(*passing.back(), {0, CacheUser::kFileBytes}) == 0);
  CHECK(user.read(*passing.front(), {0, kMiB}) == 0);
  CHECK(user.epoch(kept) == 100);
  user.cache->setLimit(0);
  CHECK(user.cache->usedBytes() < 2 * Segment::kBytes);  // only the pinned one
}

TEST_CASE("the memory cache returns the cached parts of a range and the gaps") {
  const CacheUser user;
  CachedFile file(user.cache, kGiB);
  user.read(file, {4096, 4096}, 1);
  user.read(file, {16384, 8192}, 2);
  Ranges gaps{{0, 20000}};
  std::vector<MemoryCache::Block> found;
  user.cache->find(file, gaps, &found);
  CHECK(gaps == Ranges{{0, 4096}, {8192, 8192}});
  REQUIRE(found.size() == 2);
  CHECK(found[1].range == FileRange{16384, 20000 - 16384});
  CHECK((holdsOnly(found[0], 1) && holdsOnly(found[1], 2)));

  user.cache->insert(file, user.cache->reserve(file, {0, 8192}).value());
  CHECK(user.find(file, {0, 4096}).empty());
}

TEST_CASE("a data set that fits is missed once, and leaves with its files") {
  const CacheUser user;
  auto files = user.dataSet(CacheUser::kLimitBytes * 15 / 16);
  CHECK(user.epoch(files) == 0);
  CHECK(user.epoch(files) == 100);
  files.clear();
  CHECK(user.cache->usedBytes() <= Segment::kBytes);
}

TEST_CASE("about half of a data set of twice the limit stays cached") {
  const bool shuffled = GENERATE(false, true);
  std::mt19937 random(1);
  const CacheUser user;
  user.cache->setLimit(GENERATE(as<uint64_t>(), CacheUser::kLimitBytes, CacheUser::kShardedBytes));
  auto files = user.dataSet(2 * user.cache->limitBytes());
  user.epoch(files);
  for (int i = 0; i < 8; ++i) {
    if (shuffled) std::ranges::shuffle(files, random);
    CHECK(user.epoch(files) >= 44);
  }
}

TEST_CASE("one file can fill a cache that has several shards") {
  const CacheUser user;
  user.cache->setLimit(CacheUser::kShardedBytes);
  const FileRange all{0, CacheUser::kShardedBytes * 15 / 16};
  CachedFile file(user.cache, all.lengthBytes);
  user.read(file, all);
  CHECK(user.read(file, all) == 0);
}

TEST_CASE("readers of different shards evict each other's segments and get only their own data") {
  const CacheUser user;
  user.cache->setLimit(CacheUser::kShardedBytes);
  const auto files = user.dataSet(3 * CacheUser::kFileBytes);
  user.cache->setLimit(5 * Segment::kBytes + kMiB);
  std::atomic<int> wrong{0};
  const auto readAll = [&](CachedFile& file, std::byte mark) {
    for (uint64_t n = 0; n < 100; ++n) {
      const FileRange range{n * kMiB % CacheUser::kFileBytes, kMiB};
      for (const auto& block : user.find(file, range))
        if (user.cache->secure(block) && *block.memory != mark) ++wrong;
      if (const auto block = user.cache->reserve(file, range)) {
        *block->memory = mark;
        user.cache->insert(file, *block);
      }
      MemoryCache::trim(file);
    }
  };
  std::vector<std::thread> readers;
  readers.reserve(files.size());
  for (const auto& file : files)
    readers.emplace_back(readAll, std::ref(*file), static_cast<std::byte>(readers.size() + 1));
  for (auto& reader : readers) reader.join();
  CHECK(wrong == 0);
  CHECK(user.cache->usedBytes() <= user.cache->limitBytes());
}

TEST_CASE("a new data set replaces one that is no longer read") {
  const CacheUser user;
  user.cache->setLimit(GENERATE(as<uint64_t>(), CacheUser::kLimitBytes, CacheUser::kShardedBytes));
  const auto old = user.dataSet(user.cache->limitBytes());
  const auto files = user.dataSet(user.cache->limitBytes() / 2);
  user.epoch(old);
  for (int i = 0; i < 3; ++i) user.epoch(files);
  CHECK(user.epoch(files) == 100);
}

TEST_CASE("a full cache still serves a second reader that follows the first") {
  const CacheUser user;
  const auto old = user.dataSet(CacheUser::kLimitBytes);
  user.epoch(old);
  for (const auto& file : user.dataSet(CacheUser::kLimitBytes)) {
    user.read(*file, {0, CacheUser::kFileBytes});
    CHECK(user.read(*file, {0, CacheUser::kFileBytes}) == 0);
  }
}

TEST_CASE("after a pause, new data replaces old data at once") {
  const CacheUser user;
  user.cache->setLimit(56 * kMiB);
  const auto old = user.dataSet(64 * kMiB);
  const auto files = user.dataSet(32 * kMiB);
  user.epoch(old);
  for (int i = 0; i < 61; ++i) user.cache->tick();
  user.epoch(files);
  CHECK(user.epoch(files) == 100);
}

TEST_CASE("a block that is in use outlives eviction") {
  const CacheUser user;
  CachedFile file(user.cache, kGiB);
  user.read(file, {0, 4096}, 7);
  const auto block = user.find(file, {0, 4096}).at(0);
  user.cache->setLimit(0);
  user.cache->tick();
  CHECK(holdsOnly(block, 7));
  CHECK(!user.cache->reserve(file, {kMiB, 4096}));
}

TEST_CASE("memory that the kernel has reclaimed is never served") {
  const CacheUser user;
  CachedFile file(user.cache, kGiB);
  user.read(file, {0, kMiB}, 0);
  user.read(file, {kMiB, 8 * kMiB}, 7);
  user.cache->tick();

  reclaim(user.find(file, {0, kMiB}).at(0), MADV_DONTNEED);
  CHECK(user.cache->secure(user.find(file, {0, kMiB}).at(0)));  // it was all zeros
  reclaim(user.find(file, {kMiB, kMiB}).at(0), MADV_DONTNEED);
  SECTION("a reader notices it") {
    CHECK(!user.cache->secure(user.find(file, {kMiB, kMiB}).at(0)));
  }
  SECTION("the periodic check notices it") {
    user.cache->tick();
  }
  CHECK(user.find(file, {kMiB, kMiB}).empty());
  CHECK(user.cache->reclaimedBytes() == Segment::kBytes);
}

TEST_CASE("a secured block survives reclaim by the kernel") {
  const CacheUser user;
  CachedFile file(user.cache, kGiB);
  for (int round = 0; round < 20; ++round) {
    user.read(file, {0, 9 * kMiB}, 7);
    user.cache->tick();
    const auto block = user.find(file, {0, 256 * kKiB}).at(0);
    std::thread kernel([&] { reclaim(block, MADV_PAGEOUT); });
    const bool secured = user.cache->secure(block);
    kernel.join();
    if (!secured) continue;
    reclaim(block, MADV_PAGEOUT);
    CHECK(holdsOnly(block, 7));
  }
}

// The former contents stand for data that kernel TLS has stored without dirtying the pages.
TEST_CASE("the kernel cannot reclaim reused memory while it is being filled") {
  const CacheUser user;
  auto earlier = std::make_unique<CachedFile>(user.cache, kGiB);
  user.read(*earlier, {0, 9 * kMiB}, 7);
  std::byte* const reused = user.find(*earlier, {0, kMiB}).at(0).memory.get();
  user.cache->tick();
  earlier.reset();
  CachedFile file(user.cache, kGiB);
  auto block = user.cache->reserve(file, {0, kMiB}).value();
  for (int i = 0; i < 8 && block.memory.get() != reused; ++i)
    block = user.cache->reserve(file, {0, kMiB}).value();
  REQUIRE(block.memory.get() == reused);

  const std::vector<std::byte> filled(reused, reused + kMiB);
  const auto segment = reinterpret_cast<uintptr_t>(reused) / kMiB * kMiB;
  madvise(reinterpret_cast<void*>(segment), Segment::kBytes, MADV_PAGEOUT);
  CHECK(std::memcmp(reused, filled.data(), kMiB) == 0);
}

TEST_CASE("under strict overcommit the memory cache leaves most of the commit limit to others") {
  const FakeRoot root;
  const auto commit = [&](uint64_t othersBytes) {
    root.write("/proc/meminfo", "CommitLimit:  524288 kB\nCommitted_AS:  " +
                                    std::to_string((othersBytes + committedBytes()) / kKiB) +
                                    " kB\n");
  };
  root.write("/proc/sys/vm/overcommit_memory", "2\n");
  commit(256 * kMiB);
  CacheUser user;
  user.cache = std::make_shared<MemoryCache>(root.path);
  user.cache->setLimit(kGiB);
  CachedFile file(user.cache, kGiB);
  user.read(file, {0, 96 * kMiB}, 7);
  CHECK(committedBytes() >= 48 * kMiB);
  CHECK(committedBytes() <= 64 * kMiB);

  commit(448 * kMiB);
  user.cache->tick();
  CHECK(committedBytes() <= 16 * kMiB);

  commit(0);
  user.cache->tick();
  CHECK(user.cache->limitBytes() == 128 * kMiB);
  user.read(file, {0, 32 * kMiB}, 7);
  CHECK(user.read(file, {0, 32 * kMiB}) == 0);
}

TEST_CASE("usable memory is the lowest limit of the cgroup and its ancestors") {
  const FakeRoot root;
  CHECK(usableMemoryBytes(root.path) > 100 * kMiB);
  root.write("/proc/self/cgroup", "4:memory:/old\n0::/pod/job\n");
  root.write("/sys/fs/cgroup/pod/job/memory.max", "max\n");
  root.write("/sys/fs/cgroup/pod/memory.max", "3000000\n");
  CHECK(usableMemoryBytes(root.path) == 3000000);
  root.write("/sys/fs/cgroup/memory/memory.limit_in_bytes", "2000000\n");
  CHECK(usableMemoryBytes(root.path) == 2000000);
}
