#include "load/epoch_dataset.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <numeric>
#include <random>
#include <utility>

#include "client/dirops/hold_request.h"

namespace trainfs::load {

namespace {

// A client with the default share then opens as many files as there are directories, as each of
// 1,000 nodes does with a million files in 1,000 classes.
constexpr uint32_t kEpochDirectoriesMax = 250;
constexpr uint32_t kDirectoriesFilledAtOnce = 4;

std::string epochFileName(uint32_t file) {
  return fmt::format("{:08}.jpeg", file);
}

}  // namespace

EpochDataset::EpochDataset(Simulation& simulation, LightClient& writer)
    : simulation_(simulation),
      writer_(writer),
      files_(simulation.settings.epochFiles),
      directories_(std::clamp(files_ / 100, 1U, kEpochDirectoriesMax)),
      batches_(inbox_, writer.session().events(),
               [this](auto /*delay*/, auto function) { inbox_.post(std::move(function)); }) {
  simulation_.inBackground(
      simulation_.drain(inbox_, [this](auto call) { writer_.session().submit(std::move(call)); }));
}

std::string EpochDataset::directoryOf(uint32_t file) const {
  return fmt::format("images/n{:08}", file % directories_);
}

// ---- creating ----

kj::Promise<void> EpochDataset::create() {
  order_.resize(files_);
  std::iota(order_.begin(), order_.end(), 0);
  std::ranges::shuffle(order_, std::mt19937(files_));
  batches_.noteSession(writer_.session().id());
  co_await writer_.makeDirectories("images");
  kj::Vector<kj::Promise<void>> fillers;
  for (uint32_t i = 0; i < kDirectoriesFilledAtOnce; ++i) fillers.add(fillDirectories());
  co_await kj::joinPromises(fillers.releaseAsArray());
  writer_.dropCaches();  // they lack the batched files
}

kj::Promise<void> EpochDataset::fillDirectories() {
  while (nextDirectory_ < directories_) {
    const uint32_t first = nextDirectory_++;
    co_await writer_.makeDirectories(directoryOf(first));
    const auto directory = co_await writer_.stat(directoryOf(first));
    if (!directory) failJob("a new directory is missing");
    if (writer_.session().featureLevel() >= kLevelAsyncDirops)
      co_await fillInBatches(directory->inode, first);
    else
      co_await fillOneByOne(first);
  }
}

kj::Promise<void> EpochDataset::fillInBatches(InodeId directory, uint32_t first) {
  using Kind = BatchedChange::Kind;
  for (uint32_t file = first; file < files_;) {
    const uint32_t left = (files_ - file + directories_ - 1) / directories_;
    auto [answer, granted] = promiseAnswer<client::NumberGrant>();
    writer_.session().submit(client::makeHoldRequest(
        {.directory = directory, .numbers = std::min(left, kNumbersPerGrantMax)},
        std::move(answer)));
    const auto grant = valueOrFail(co_await granted, "hold of a directory");
    for (size_t i = 0; i < grant.layouts.size(); ++i, file += directories_) {
      const InodeId inode{grant.first.value + i};
      batches_.add({.kind = Kind::kCreate,
                    .directory = directory,
                    .inode = inode,
                    .name = epochFileName(file),
                    .time = grant.mdsTime,
                    .permissions = 0644});
      BatchedChange release{.kind = Kind::kRelease, .inode = inode};
      if (i + 1 < grant.layouts.size())
        batches_.add(std::move(release));
      else
        co_await addAndWait(std::move(release));
    }
  }
  BatchedChange last{.kind = Kind::kReturnHold, .directory = directory};
  co_await addAndWait(std::move(last));
}

// LightSession counts the failures of batches.
kj::Promise<void> EpochDataset::addAndWait(BatchedChange change) {
  auto [answer, done] = promiseAnswer<client::Outcome>();
  batches_.add(std::move(change), client::BatchQueue::Pace::kAtOnce, std::move(answer));
  return done.then(
      [](Result<client::Outcome> outcome) { valueOrFail(std::move(outcome), "batch"); });
}

kj::Promise<void> EpochDataset::fillOneByOne(uint32_t first) {
  for (uint32_t file = first; file < files_; file += directories_) {
    const FileInfo created = co_await writer_.create(directoryOf(file) + "/" + epochFileName(file));
    co_await writer_.writeAndSync(created, 0);
    co_await writer_.close(created);
  }
}

// ---- reading ----

kj::Promise<void> EpochDataset::readShare(LightClient& node) {
  for (size_t i = node.rank(); i < order_.size(); i += simulation_.settings.clients) {
    const auto start = Clock::now();
    const uint32_t number = order_[i];
    const FileInfo file =
        co_await node.openForReading(directoryOf(number) + "/" + epochFileName(number));
    if (file.sizeBytes != 0) failJob("a file of the epoch has the wrong size");
    co_await node.read(file, {0, 0});
    co_await node.close(file);
    simulation_.results.addLatency(start);
    if (node.areAccessTimesDue()) co_await node.reportAccessTimes();
  }
  co_await node.reportAccessTimes();
  node.dropCaches();  // only to save memory
}

}  // namespace trainfs::load
