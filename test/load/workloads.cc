#include "load/workloads.h"

#include <spdlog/fmt/fmt.h>

#include <random>
#include <utility>

namespace trainfs::load {

namespace {

constexpr uint64_t kSampleBytes = 112 * kKiB;
constexpr uint64_t kRealFileBytes = kMiB;
constexpr uint64_t kRealReadBytes = 256 * kKiB;
constexpr auto kPollInterval = 250 * kj::MILLISECONDS;

std::string classPath(uint32_t index) {
  return fmt::format("dataset/n{:08}", index);
}

std::string samplePath(uint32_t index, uint32_t file) {
  return fmt::format("{}/{:07}.jpeg", classPath(index), file);
}

std::string shardPath(const std::string& directory, uint32_t rank) {
  return fmt::format("{}/rank{}.pt", directory, rank);
}

// Different for each rank, so that shards cannot be mixed up unnoticed.
uint64_t shardBytes(uint32_t rank) {
  return kMiB + (uint64_t{rank} * 8);
}

std::string realFilePath(uint32_t number) {
  return fmt::format("shards/{:05}.tar", number);
}

}  // namespace

kj::Promise<void> writeFile(LightClient& node, std::string path, uint64_t sizeBytes,
                            std::string layout) {
  const FileInfo file = co_await node.create(std::move(path), std::move(layout));
  co_await node.writeAndSync(file, sizeBytes);
  co_await node.close(file);
}

// ---- dataset ----

kj::Promise<void> writeClass(Simulation& simulation, LightClient& node, uint32_t index) {
  constexpr uint32_t kWritesAtOnce = 64;
  const uint32_t files = simulation.settings.filesPerClass;
  co_await node.makeDirectories(classPath(index));
  for (uint32_t file = 0; file < files;) {
    kj::Vector<kj::Promise<void>> writes;
    for (; file < files && writes.size() < kWritesAtOnce; ++file)
      writes.add(writeFile(node, samplePath(index, file), kSampleBytes));
    co_await kj::joinPromises(writes.releaseAsArray());
  }
}

kj::Promise<void> listDataset(Simulation& simulation, LightClient& node) {
  const auto classes = co_await node.list("dataset");
  if (classes.size() != simulation.settings.classes) failJob("readdir: wrong number of classes");
  for (const auto& name : classes) {
    const auto files = co_await node.list("dataset/" + name);
    if (files.size() != simulation.settings.filesPerClass)
      failJob("readdir: wrong number of files in a class");
  }
}

kj::Promise<void> readEpoch(Simulation& simulation, LightClient& node, bool recordLatency) {
  const Settings& settings = simulation.settings;
  std::minstd_rand random(node.rank() + 1);
  random.discard(4);  // the first values of neighbouring seeds are similar
  for (uint32_t i = 0; i < settings.readsPerClient; ++i) {
    const auto start = Clock::now();
    const uint32_t index = random() % settings.classes;
    const FileInfo file =
        co_await node.openForReading(samplePath(index, random() % settings.filesPerClass));
    if (file.sizeBytes != kSampleBytes) failJob("a file of the dataset has the wrong size");
    co_await node.read(file, {0, kSampleBytes});
    co_await node.close(file);
    if (recordLatency) simulation.results.addLatency(start);
  }
  co_await node.reportAccessTimes();
}

// ---- checkpoint ----

kj::Promise<void> writeShard(LightClient& node, std::string directory,
                             std::function<void()> onCreated) {
  const std::string path = shardPath(directory, node.rank());
  co_await node.makeDirectories(directory);
  const FileInfo file = co_await node.create(path + ".tmp");
  onCreated();
  co_await node.writeAndSync(file, shardBytes(node.rank()));
  co_await node.close(file);
  co_await node.rename(path + ".tmp", path);
}

kj::Promise<void> verifyShards(Simulation& simulation, LightClient& node, std::string directory) {
  const uint32_t ranks = simulation.settings.clients;
  const auto names = co_await node.list(directory);
  if (names.size() != ranks)
    simulation.results.addError(
        fmt::format("the checkpoint has {} files instead of {}", names.size(), ranks));
  for (uint32_t rank = 0; rank < ranks; ++rank) {
    const auto file = co_await node.stat(shardPath(directory, rank));
    if (!file)
      simulation.results.addError("a shard of the checkpoint is missing");
    else if (file->sizeBytes != shardBytes(rank))
      simulation.results.addError("a shard of the checkpoint has the wrong size");
    else
      co_await node.read(*file, {0, file->sizeBytes});
  }
}

// ---- polling ----

kj::Promise<void> pollFor(Simulation& simulation, LightClient& node, Marker& marker) {
  {
    KJ_DEFER(++marker.pollers);
    if (co_await node.stat(marker.path)) failJob("stat found a file that does not exist yet");
  }
  // Spreads the clients over the interval.
  co_await simulation.timer.afterDelay(kPollInterval * node.rank() / simulation.settings.clients);
  for (;;) {
    const bool mustExist = marker.created;
    if (co_await node.stat(marker.path)) co_return;
    if (mustExist) failJob("stale cache: stat missed a file that another client had created");
    co_await simulation.pause(kPollInterval);
  }
}

kj::Promise<void> createMarker(Simulation& simulation, LightClient& node, Marker& marker) {
  do co_await simulation.timer.afterDelay(kPollInterval);
  while (marker.pollers < simulation.settings.clients);
  marker.createSent = Clock::now();
  const FileInfo file = co_await node.create(marker.path);
  marker.created = true;
  co_await node.writeAndSync(file, kAllocationBytes);
  co_await node.close(file);
}

// ---- real OSS ----

kj::Promise<void> writeRealFiles(Simulation& simulation, LightClient& node) {
  co_await node.makeDirectories("shards");
  for (uint32_t i = 0; i < simulation.settings.realOsts; ++i) {
    const uint32_t ost = simulation.settings.mockOsts + i;
    co_await node.session().untilOstIs(ost, true);
    co_await writeFile(node, realFilePath(i), kRealFileBytes, fmt::format("osts={}", ost));
  }
}

kj::Promise<void> readRealFiles(Simulation& simulation, LightClient& node) {
  const uint32_t files = simulation.settings.realOsts;
  const uint64_t offsetBytes = node.rank() / files * kRealReadBytes % kRealFileBytes;
  for (uint32_t i = 0; i < files; ++i) {
    const FileInfo file = co_await node.openForReading(realFilePath((node.rank() + i) % files));
    const auto start = Clock::now();
    co_await node.read(file, {offsetBytes, kRealReadBytes});
    simulation.results.addLatency(start);
    co_await node.close(file);
  }
}

}  // namespace trainfs::load
