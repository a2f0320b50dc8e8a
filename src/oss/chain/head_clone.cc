// Clones on all members. The source's order lock may be on another worker, so the head does not
// take it. Instead each member reports what it has cloned, and the head undoes the step unless all
// agree. A source that is unusable on some member therefore makes no member resign.
#include <cerrno>

#include "oss/chain/head.h"

namespace trainfs::oss {

Task<Result<uint64_t>> Head::clone(ObjectId source, PeerRequest request, Admission caller) {
  const ObjectId target = request.object;
  // The other members would close the connection for such a request.
  if (source.inode.birthMdt() >= kMdtsMax || target.inode.birthMdt() >= kMdtsMax)
    co_return Errno(EINVAL);
  if (request.offsetBytes > kReplicaBytesMax) co_return Errno(EFBIG);
  if (!epoch_->row.isWritable()) co_return Errno(EAGAIN);
  if (auto status = co_await prepare(target, true); !status) co_return status.error();
  // For the target's file. A member that must copy the data checks its own space.
  const PeerRequest creation{
      .object = target, .offsetBytes = request.offsetBytes, .lengthBytes = kBlockBytes};
  if (auto status = co_await checkRoom(creation); !status) co_return status.error();
  const auto order = co_await lock(target, Mode::kChange, {});
  if (epoch_->ended) co_return Errno(ESTALE);
  if (auto status = co_await checkEdges(request); !status) co_return status.error();
  const bool possible = co_await member_.store.canClone(source, target, request.offsetBytes);
  if (epoch_->ended) co_return Errno(ESTALE);
  if (!caller.holds() || !member_.lease.holds()) co_return Errno(EAGAIN);
  if (!possible) co_return Errno(EOPNOTSUPP);

  std::vector<uint64_t> words;
  appendObjectWords(words, source);
  request.words = words;
  track(target);
  const auto reply = co_await applyOnAll(request);
  if (reply.error != 0) co_return Errno(reply.error);
  if (member_.openObjects >= member_.limits.openObjects / 2) startSettling();
  if (reply.value != 0) co_return reply.sizeBytes;
  const PeerRequest undo{.op = PeerOp::kCut, .object = target, .offsetBytes = request.offsetBytes};
  const int error = (co_await applyOnAll(undo)).error;
  co_return Errno(error != 0 ? error : EOPNOTSUPP);
}

}  // namespace trainfs::oss
