#include "library/agent/bucket_call.h"

#include <cstdlib>
#include <cstring>
#include <utility>

#include "client/file/bucket_calls.h"
#include "library/agent/capnp_json.h"
#include "library/agent/trainfs_agent.h"
#include "library/api/handles.h"
#include "trainfs/protocol/bucket_message.h"

namespace trainfs::library {
namespace {

constexpr size_t kBucketRequestBytesMax = 16 * kMiB;

uint16_t mdtFor(InodeId inode, rpc::bucket::Request::Reader request) {
  const uint16_t named =
      request.isImportFiles() ? request.getImportFiles().getMdt() : client::kAnyMdt;
  return named != client::kAnyMdt ? named : inode.birthMdt();
}

bool suitsReadOnlyVolume(rpc::bucket::Request::Reader request) {
  using rpc::bucket::TaskKind;
  if (!request.isSubmit()) return request.isState() || request.isStatus() || request.isScan();
  const TaskKind kind = request.getSubmit().getKind();
  return kind == TaskKind::RESTORE || kind == TaskKind::PROBE;
}

Task<Result<client::BucketReply>> sendBucketCall(Call& call, uint16_t mdt, InodeId inode,
                                                 std::string request) {
  if (!call.client().knowsMdt(mdt)) co_return Errno(ENODEV);
  if (!call.mayChange() && !suitsReadOnlyVolume(BucketMessage<rpc::bucket::Request>(request).get()))
    co_return Errno(EROFS);
  auto replied = call.reply<client::BucketReply>();
  client::bucketCall(call.client().mds(), mdt, inode, call.identity(), std::move(request),
                     replied.callback());
  co_return co_await replied;
}

Result<client::BucketReply> exchangeBucketMessages(const trainfs_volume& volume, InodeId inode,
                                                   std::string request) {
  if (request.size() > kBucketRequestBytesMax) return Errno(E2BIG);
  uint16_t mdt = 0;
  try {
    mdt = mdtFor(inode, BucketMessage<rpc::bucket::Request>(request).get());
  } catch (const kj::Exception&) {
    return Errno(EINVAL);
  }
  return runCall<client::BucketReply>(volume.actor(), [&](Call& call) {
    return sendBucketCall(call, mdt, inode, std::move(request));
  });
}

int callBucketWithJson(const trainfs_volume& volume, InodeId inode, std::string_view request,
                       char*& reply) {
  if (request.size() > kBucketRequestBytesMax) return -E2BIG;
  capnp::MallocMessageBuilder message;
  lastError() = fromJson(request, message.initRoot<rpc::bucket::Request>());
  if (!lastError().empty()) return -EINVAL;
  const auto replied = exchangeBucketMessages(volume, inode, encodeBucketMessage(message));
  if (!replied) return -replied.error().code();
  try {
    reply = strdup(toJson(BucketMessage<rpc::bucket::Reply>(replied->message).get()).c_str());
  } catch (const kj::Exception&) {
    lastError() = "malformed reply from the MDS";
    return -EIO;
  }
  return reply == nullptr ? -ENOMEM : -replied->error;
}

}  // namespace

int callBucket(trainfs_volume* volume, uint64_t inode, std::string_view request,
               std::string& reply) {
  reply.clear();
  if (volume == nullptr) return -EFAULT;
  return guarded([&] {
    auto replied = exchangeBucketMessages(*volume, InodeId{inode}, std::string(request));
    if (!replied) return -replied.error().code();
    reply = std::move(replied->message);
    return -replied->error;
  });
}

}  // namespace trainfs::library

int trainfs_agent_call(trainfs_volume* volume, uint64_t inode, const char* request, char** reply) {
  if (reply != nullptr) *reply = nullptr;
  if (volume == nullptr || request == nullptr || reply == nullptr) return -EFAULT;
  return trainfs::library::guarded([&] {
    return trainfs::library::callBucketWithJson(*volume, trainfs::InodeId{inode}, request, *reply);
  });
}

void trainfs_agent_free(char* reply) {
  std::free(reply);
}
