// What the parts that every request goes through cost by themselves: layouts, frames, sums, and
// changes of metadata on LMDB. No network, no other thread; nothing waits for a disk.
#include <benchmark/benchmark.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <system_error>

#include "mds/replica/log/batch.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"
#include "mds/state/store/buffered_store.h"
#include "mds/state/store/lmdb_store.h"
#include "striping/layout.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs {
namespace {

constexpr InodeId kFile{1000};

Layout stripedLayout(uint32_t stripes) {
  Component component{.stripeBytes = kMiB, .stripeCount = stripes};
  for (uint32_t i = 0; i < stripes; ++i) component.chains.push_back({i});
  return {.components = {component}};
}

void splitRange(benchmark::State& state) {
  auto layout = stripedLayout(4);
  FileRange range{.offsetBytes = 5 * kMiB + 4096,
                  .lengthBytes = static_cast<uint64_t>(state.range(0))};
  for (auto _ : state) benchmark::DoNotOptimize(striping::split(kFile, layout, range));
}
BENCHMARK(splitRange)->ArgName("bytes")->Arg(4096)->Arg(kMiB)->Arg(8 * kMiB);

void sumBlocks(benchmark::State& state) {
  std::vector<std::byte> data(state.range(0), std::byte{7});
  std::vector<uint64_t> sums(blockPieces(0, data.size()));
  for (auto _ : state) benchmark::DoNotOptimize(sumPieces(0, data, sums.data()));
  state.SetBytesProcessed(state.iterations() * state.range(0));
}
BENCHMARK(sumBlocks)->ArgName("bytes")->Arg(4096)->Arg(kBlockBytes)->Arg(kMiB);

// The head of a reply to a read: sealed by one side, checked by the other.
void sealAndCheckHead(benchmark::State& state) {
  BulkExtent extent{.lengthBytes = static_cast<uint32_t>(state.range(0))};
  std::ranges::copy(encodeObjectId({.inode = kFile}), extent.object);
  std::vector<uint64_t> sums(blockPieces(0, extent.lengthBytes));
  std::vector<std::byte> tail(sizeof extent + sums.size() * sizeof(uint64_t));
  std::memcpy(tail.data(), &extent, sizeof extent);
  BulkHeader header{.op = BulkOp::kRead,
                    .payloadBytes = extent.lengthBytes,
                    .flags = kBulkReply,
                    .extentCount = 1,
                    .sumCount = static_cast<uint16_t>(sums.size())};
  for (auto _ : state) {
    sealHead(header, tail);
    if (auto wrong = checkHead(header, tail); !wrong.empty()) state.SkipWithError(wrong.c_str());
  }
}
BENCHMARK(sealAndCheckHead)->ArgName("bytes")->Arg(4096)->Arg(kMiB);

// ---- metadata ----

class Mdt {
 public:
  explicit Mdt(bool buffered = false) {
    std::string path = (std::filesystem::temp_directory_path() / "trainfs-micro-XXXXXX").string();
    if (mkdtemp(path.data()) == nullptr)
      throw std::system_error(errno, std::generic_category(), path);
    directory_ = path;
    store_ =
        mds::LmdbStore::open(path, {.mapBytes = 8 * kGiB, .create = true, .syncedCommits = false});
    auto txn = store_->begin();
    mds::format(*txn, "trainfs", 0, {1, 0});
    txn->commit();
    if (buffered) buffered_.emplace(*store_);
  }
  ~Mdt() {
    buffered_.reset();
    store_ = nullptr;
    std::filesystem::remove_all(directory_);
  }

  // Files in the root directory, made by one entry of the log.
  void create(size_t count) {
    std::vector<mds::Command> commands(count);
    std::vector<const mds::Command*> batch;
    for (auto& command : commands) {
      command = {.now = {2, 0},
                 .op = CreateOp{.parent = kRootInode,
                                .name = "file" + std::to_string(++files_),
                                .mode = S_IFREG | 0644,
                                .newInode = {next_.value++},
                                .layout = layout_}};
      batch.push_back(&command);
    }
    for (auto& applied : mds::applyBatch(store(), batch, {++index_, 1}))
      if (applied.failure != nullptr || applied.outcome.error != 0)
        throw std::runtime_error("a file could not be made");
    store().makeRoom();
  }

  mds::Store& store() { return buffered_ ? static_cast<mds::Store&>(*buffered_) : *store_; }
  uint64_t files() const { return files_; }

 private:
  std::string directory_;
  std::unique_ptr<mds::LmdbStore> store_;
  std::optional<mds::BufferedStore> buffered_;
  const Layout layout_ = stripedLayout(1);
  InodeId next_{1 << 20};
  uint64_t files_ = 0, index_ = mds::kFirstPosition.index;
};

void createFiles(benchmark::State& state) {
  Mdt mdt(state.range(1) != 0);
  for (auto _ : state) mdt.create(state.range(0));
  state.SetItemsProcessed(state.iterations() * state.range(0));
}
BENCHMARK(createFiles)->ArgNames({"batch", "buffered"})->ArgsProduct({{1, 16, 256}, {0, 1}});

void lookUp(benchmark::State& state) {
  Mdt mdt;
  while (mdt.files() < static_cast<uint64_t>(state.range(0))) mdt.create(1000);
  uint64_t file = 0;
  for (auto _ : state) {
    auto view = mdt.store().snapshot();
    file = file * 5 % mdt.files() + 1;
    auto node = mds::lookup(*view, kRootInode, "file" + std::to_string(file));
    if (!node) state.SkipWithError("a file is not there");
  }
}
BENCHMARK(lookUp)->ArgName("files")->Arg(1000)->Arg(100'000);

}  // namespace
}  // namespace trainfs

BENCHMARK_MAIN();
