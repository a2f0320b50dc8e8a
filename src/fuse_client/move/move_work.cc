#include "fuse_client/move/move_work.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <cstring>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "client/client.h"
#include "client/move/pending.h"
#include "fuse_client/move/move_rights.h"
#include "striping/layout.h"
#include "trainfs/protocol/acl_names.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::client {
namespace {

constexpr uint64_t kReplicaChunkBytes = 4 * kMiB;

JobOutcome failedWith(Errno error) {
  return {error.code(), std::strerror(error.code())};
}

MoveCheck unlessCancelled(const MovePace& pace) {
  return [&pace] { return pace(0, false) ? 0 : EINTR; };
}

Result<Node> fetchNode(Client& client, InodeId inode, const MovePace& pace) {
  Pending<Node> pending;
  client.mds().getattrOrEstimate(inode, pending.completion());
  return pending.wait(unlessCancelled(pace));
}

Result<bool> isAllowed(const Identity& caller, Client& client, InodeId inode,
                       const MovePace& pace) {
  if (caller.uid == 0) return true;
  const auto node = fetchNode(client, inode, pace);
  if (!node) return node.error();
  std::string acl;
  if (caller.uid != node->attributes.uid && (node->attributes.acls & kHasAccessAcl) != 0) {
    Pending<std::string> pending;
    client.mds().getxattr(inode, std::string(kAccessAclXattr), pending.completion());
    auto fetched = pending.wait(unlessCancelled(pace));
    if (!fetched) return fetched.error();
    acl = *std::move(fetched);
  }
  auto groups = caller.groups;
  groups.push_back(caller.gid);
  return mayMove(caller.uid, groups, node->attributes, acl);
}

// Addresses a replica through the chain that consists of its OST alone.
class ReplicaReader {
 public:
  ReplicaReader(DataClient& data, ObjectRef replica, const MovePace& pace)
      : data_(data), replica_(replica), pace_(pace) {}

  // ENOENT: the OST does not have the object.
  Result<uint64_t> checksum() {
    Pending<std::vector<ObjectFigures>> pending;
    data_.stat({replica_}, pending.completion());
    const auto found = wait(pending);
    if (!found) return found.error();
    if (!found->at(0).exists) return Errno(ENOENT);
    const uint64_t end = found->at(0).sizeBytes;
    add(end, 0);
    for (uint64_t offset = 0; offset < end;) {
      const auto next = nextData(offset, end);
      if (!next) return next.error();
      if (*next >= end) break;
      offset = *next / kBlockBytes * kBlockBytes;
      const uint64_t length = std::min(kReplicaChunkBytes, end - offset);
      if (const auto read = addChunk(offset, length); !read) return read.error();
      offset += length;
    }
    return checksum_;
  }

 private:
  template <typename T>
  Result<T> wait(Pending<T>& pending) {
    return pending.wait([this] {
      if (data_.isDown(replica_.object.inode.birthMdt(), replica_.chain)) return EHOSTDOWN;
      return pace_(0, false) ? 0 : EINTR;
    });
  }

  Result<uint64_t> nextData(uint64_t offset, uint64_t end) {
    Pending<std::vector<uint64_t>> pending;
    const ObjectExtent rest{replica_.object, replica_.chain, offset, end - offset};
    data_.seek({{rest, true}}, Sought::kData, pending.completion());
    const auto found = wait(pending);
    if (!found) return found.error();
    return found->at(0);
  }

  Status addChunk(uint64_t offset, uint64_t length) {
    if (!pace_(length, false)) return Errno(EINTR);
    const auto buffer = std::make_shared<std::vector<std::byte>>(length);
    const auto unwanted = std::make_shared<std::atomic<bool>>(false);
    // Without stripes, the read never uses a short-circuit read of another replica.
    const ReadPiece piece{.extent = {replica_.object, replica_.chain, offset, length},
                          .data = *buffer,
                          .mustExist = true,
                          .stripes = 0};
    Pending<Done> pending;
    data_.read({piece}, pending.completion(buffer), unwanted);
    if (const auto read = wait(pending); !read) {
      *unwanted = true;
      data_.withdraw();
      return read;
    }
    for (uint64_t done = 0; done < length; done += kBlockBytes) {
      const auto block = std::span(*buffer).subspan(done, std::min(kBlockBytes, length - done));
      const bool isZero = std::ranges::all_of(block, [](std::byte b) { return b == std::byte{}; });
      if (!isZero) add(offset + done, blockSum(block.data(), block.size()));
    }
    return Done{};
  }

  void add(uint64_t offset, uint64_t value) {
    const std::array words{checksum_, offset, value};
    checksum_ = blockSum(words.data(), sizeof words);
  }

  DataClient& data_;
  const ObjectRef replica_;
  const MovePace& pace_;
  uint64_t checksum_ = 0;
};

}  // namespace

JobOutcome moveFor(const Identity& caller, Client& client, const MoveRequest& request,
                   const MovePace& pace) {
  const auto allowed = isAllowed(caller, client, request.inode, pace);
  if (!allowed) return failedWith(allowed.error());
  if (!*allowed)
    return {EACCES, "only root, its owner and users who may write it can move its data"};
  auto result = moveFile(client, request, pace);
  return {result.error, std::move(result.message)};
}

JobOutcome readReplica(Client& client, const ReplicaName& replica, const MovePace& pace) {
  const auto node = fetchNode(client, replica.inode, pace);
  if (!node) return failedWith(node.error());
  if (!node->layout) return failedWith(Errno(EINVAL));
  const Layout& layout = *node->layout;
  if (replica.generation != 0 && replica.generation != layout.generation)
    return {ESTALE, "its layout has changed meanwhile"};
  if (layout.isEncoded()) return {EINVAL, "it is erasure coded, and has no replicas"};
  if (replica.component >= layout.components.size() ||
      replica.stripe >= layout.components[replica.component].chains.size() ||
      replica.ost >= kSingleOstChains)
    return {EINVAL, "it has no such stripe"};
  const ObjectId object{layout.objectInode(replica.inode), layout.generation,
                        static_cast<uint8_t>(replica.component), replica.stripe};
  const auto checksum = ReplicaReader(client.data(), {object, {replica.ost}}, pace).checksum();
  if (checksum) return {.checksum = *checksum};
  switch (checksum.error().code()) {
    case ENOENT:  // a stripe that was never written has no object
      return striping::exists(layout, object) ? JobOutcome{EIO, "its object is missing"}
                                              : JobOutcome{};
    case EIO:
      return {EIO, "corrupt or unreadable"};
    case EHOSTDOWN:
      return {EHOSTDOWN, "the OST is down"};
    default:
      return failedWith(checksum.error());
  }
}

}  // namespace trainfs::client
