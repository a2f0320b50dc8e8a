#include "fuse_client/relay/bucket_relay.h"

#include <cerrno>

#include "trainfs/protocol/bucket_message.h"

namespace trainfs::client {

Result<BucketRequestUse> checkBucketRequest(std::string_view request) {
  using rpc::bucket::TaskKind;
  try {
    const BucketMessage<rpc::bucket::Request> message(request);
    if (message.get().isState()) return BucketRequestUse::kReads;
    if (!message.get().isSubmit()) return Errno(EPERM);
    const TaskKind kind = message.get().getSubmit().getKind();
    if (kind == TaskKind::RESTORE) return BucketRequestUse::kReads;
    if (kind == TaskKind::RELEASE || kind == TaskKind::EXPORT) return BucketRequestUse::kChanges;
    return Errno(EPERM);
  } catch (const kj::Exception&) {
    return Errno(EINVAL);
  }
}

Result<std::string> fitBucketReply(std::string reply, size_t bytesMax) {
  constexpr size_t kMessageBytesMax = 2048;
  if (reply.size() <= bytesMax) return reply;
  try {
    capnp::MallocMessageBuilder edited, compact;
    edited.setRoot(BucketMessage<rpc::bucket::Reply>(reply).get());
    auto root = edited.getRoot<rpc::bucket::Reply>();
    root.setMessage(std::string(root.getMessage().cStr()).substr(0, kMessageBytesMax));
    if (root.hasProgress()) root.getProgress().initNotes(0);
    compact.setRoot(root.asReader());
    reply = encodeBucketMessage(compact);
  } catch (const kj::Exception&) {
    return Errno(EIO);
  }
  if (reply.size() > bytesMax) return Errno(EIO);
  return reply;
}

}  // namespace trainfs::client
