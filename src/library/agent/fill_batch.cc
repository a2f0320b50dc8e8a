// trainfs_agent_restore(): stores many small files with one write and one sync, between the
// requests beginFills and endFills of buckets.capnp.
#include <atomic>
#include <chrono>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "client/file/bucket_calls.h"
#include "library/agent/trainfs_agent.h"
#include "library/api/handles.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "trainfs/protocol/bucket_message.h"

namespace trainfs::library {

namespace {

// The MDS removes unopened fills after a minute, and a later write would leave an orphaned object.
constexpr std::chrono::seconds kBatchWriteTimeout{20};

using RestoredFiles = std::span<trainfs_agent_object>;
using FillOutcomes = capnp::List<rpc::bucket::FillOutcome>::Reader;

void encodeFills(RestoredFiles files, capnp::List<rpc::bucket::Fill>::Builder out) {
  for (size_t i = 0; i < files.size(); ++i) {
    out[i].setInode(files[i].inode);
    auto origin = out[i].initOrigin();
    origin.setBucket(files[i].bucket);
    origin.setKey(files[i].key);
    origin.setVersion(files[i].version);
    origin.setEtag(files[i].etag);
    origin.setSizeBytes(files[i].size);
  }
}

// Keeps the unnamed files across a failover, by making the session list them as open. Otherwise
// a write could create an object after the MDS has destroyed the file.
class HeldFills {
 public:
  explicit HeldFills(client::Client& client) : client_(client) {}
  HeldFills(const HeldFills&) = delete;
  HeldFills& operator=(const HeldFills&) = delete;
  ~HeldFills() {
    for (auto& inode : inodes_) client_.files().handles().close(std::move(inode), false);
  }
  void add(InodeId fill) {
    client_.inodes().addHandle(inodes_.emplace_back(client_.inodes().obtain(fill)), false);
  }

 private:
  client::Client& client_;
  std::vector<client::InodePtr> inodes_;
};

// Returns the generation of the layout.
Result<uint32_t> planFill(const trainfs_agent_object& file, rpc::bucket::FillOutcome::Reader begun,
                          std::vector<client::WritePiece>& pieces) {
  if (begun.getError() != 0) return Errno(begun.getError());
  const auto record = begun.getLayout().asChars();
  const auto layout = striping::decodeLayout({record.begin(), record.size()});
  if (!layout || layout->released) return Errno(EIO);
  const std::span data(static_cast<const std::byte*>(file.data), file.size);
  size_t plannedBytes = 0;
  const auto plan = striping::split({begun.getFill()}, *layout, {0, file.size});
  for (const auto& extent : plan.extents) {
    pieces.push_back({extent, data.subspan(extent.fileOffsetBytes, extent.lengthBytes), true});
    plannedBytes += extent.lengthBytes;
  }
  if (plannedBytes != file.size) return Errno(EIO);
  return layout->generation;
}

Task<Status> writeAndSync(Call& call, uint16_t mdt, std::vector<client::WritePiece> pieces) {
  if (pieces.empty()) co_return Done{};
  std::vector<client::ObjectRef> objects;
  objects.reserve(pieces.size());
  for (const auto& piece : pieces) objects.push_back({piece.extent.object, piece.extent.chain});
  auto& files = call.client().files();
  const auto isLate = std::make_shared<std::atomic<bool>>(false);
  call.client().alarms().after(kBatchWriteTimeout, [&files, weak = std::weak_ptr(isLate)] {
    const auto pending = weak.lock();
    if (!pending) return;
    *pending = true;
    files.context().data.withdraw();
  });
  auto writing = call.reply<client::Verifiers>();
  files.context().data.write(std::move(pieces), writing.callback(), isLate,
                             files.layouts().evicted(mdt));
  const auto written = co_await writing;
  if (!written) co_return written.error();
  auto syncing = call.reply<client::Verifiers>();
  files.context().data.sync(std::move(objects), syncing.callback());
  const auto synced = co_await syncing;
  if (!synced) co_return synced.error();
  if (*synced != *written) co_return Errno(EIO);  // an OSS has lost its memory in between
  co_return Done{};
}

Task<Result<std::string>> askAboutFills(Call& call, uint16_t mdt, std::string request) {
  auto replied = call.reply<client::BucketReply>();
  client::bucketCall(call.client().mds(), mdt, kNoInode, call.identity(), std::move(request),
                     replied.callback());
  auto reply = co_await replied;
  if (!reply) co_return reply.error();
  if (reply->error != 0) co_return Errno(reply->error);
  co_return std::move(reply->message);
}

Task<Status> restoreTogether(Call& call, RestoredFiles files) {
  const uint16_t mdt = InodeId{files.front().inode}.birthMdt();
  if (!call.client().knowsMdt(mdt)) co_return Errno(ENODEV);
  if (!call.mayChange()) co_return Errno(EROFS);
  capnp::MallocMessageBuilder first, last;
  encodeFills(files, first.initRoot<rpc::bucket::Request>().initBeginFills(files.size()));
  auto ends = last.initRoot<rpc::bucket::Request>().initEndFills(files.size());
  encodeFills(files, ends);

  const auto began = co_await askAboutFills(call, mdt, encodeBucketMessage(first));
  if (!began) co_return began.error();
  const BucketMessage<rpc::bucket::Reply> beganReply(*began);
  const FillOutcomes begun = beganReply.get().getFills();
  if (begun.size() != files.size()) co_return Errno(EIO);
  HeldFills held(call.client());
  std::vector<client::WritePiece> pieces;
  for (size_t i = 0; i < files.size(); ++i) {
    if (begun[i].getFill() != 0) held.add({begun[i].getFill()});
    const auto generation = planFill(files[i], begun[i], pieces);
    files[i].error = generation.errnoOrZero();
    ends[i].setFill(begun[i].getFill());
    ends[i].setGeneration(generation ? *generation : 0);
  }

  const auto stored = co_await writeAndSync(call, mdt, std::move(pieces));
  if (!stored)
    for (auto each : ends) each.setGeneration(0);
  const auto ended = co_await askAboutFills(call, mdt, encodeBucketMessage(last));
  if (!stored || !ended) co_return stored ? ended.error() : stored.error();
  const BucketMessage<rpc::bucket::Reply> endedReply(*ended);
  const FillOutcomes outcomes = endedReply.get().getFills();
  if (outcomes.size() != files.size()) co_return Errno(EIO);
  for (size_t i = 0; i < files.size(); ++i)
    if (files[i].error == 0) files[i].error = outcomes[i].getError();
  co_return Done{};
}

}  // namespace

}  // namespace trainfs::library

int trainfs_agent_restore(trainfs_volume* volume, trainfs_agent_object* objects, size_t count) {
  using namespace trainfs::library;
  if (volume == nullptr || objects == nullptr) return -EFAULT;
  if (count == 0 || count > trainfs::rpc::bucket::FILLS_MAX) return -EINVAL;
  return guarded([&] {
    return returnCode(runCall<trainfs::Done>(
        volume->actor(), [&](Call& call) { return restoreTogether(call, {objects, count}); }));
  });
}
