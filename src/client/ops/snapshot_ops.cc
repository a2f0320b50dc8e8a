#include "client/ops/snapshot_ops.h"

#include <spdlog/spdlog.h>

#include <memory>
#include <vector>

#include "client/cache/layout_view.h"
#include "client/ops/key_access.h"

namespace trainfs::client::ops {
namespace {

// No open has checked this. A read cannot tell whether the file is being executed.
Task<Status> checkKeyMayRead(CallPtr call, InodeId id) {
  const auto check = [&](uint8_t wanted) {
    return awaitCallback<Status>(
        [=](auto done) { checkKeyAccess(call, id, wanted, std::move(done)); });
  };
  if (const Status reads = co_await check(kMayRead); reads.errnoOrZero() != EACCES) co_return reads;
  co_return co_await check(kMayExecute);
}

// Returns once the pin is held and the file's layout is the present one.
Task<Status> confirmPinAndLayout(Client& client, const InodePtr& inode) {
  if (!client.snapshot()->isHeld()) {
    const Status whole = co_await awaitCallback<Status>(
        [&client](auto done) { client.snapshot()->confirm(std::move(done)); });
    if (!whole) co_return whole;
  }
  const auto taken = co_await client.files().attributes().get(inode);
  if (taken) co_return Done{};
  co_return isGone(taken.errnoOrZero()) ? Errno(EIO) : taken.error();
}

std::shared_ptr<std::vector<std::byte>> copyOfParts(ReadAhead::Parts parts) {
  auto copy = std::make_shared<std::vector<std::byte>>();
  for (const iovec& part : parts) {
    const std::span bytes(static_cast<const std::byte*>(part.iov_base), part.iov_len);
    copy->insert(copy->end(), bytes.begin(), bytes.end());
  }
  return copy;
}

}  // namespace

Answer<Entry> whileWholeAndSealed(Client& client, Answer<Entry> answer) {
  if (client.snapshot() == nullptr) return answer;
  return whileWhole<Entry>(client, [&client, answer = std::move(answer)](Result<Entry> entry) {
    if (!entry || !entry->inode || !isMutable(entry->taken.attributes))
      return answer(std::move(entry));
    spdlog::error(
        "inode {:#x} in the snapshot is not sealed, so its lookup fails with EIO; mount the "
        "directory without the option snapshot",
        entry->inode->id.value);
    client.inodes().dropIfUnused(entry->inode->id);
    answer(Errno(EIO));
  });
}

void getAttributes(const CallPtr& call, const InodePtr& inode, Answer<Inodes::Taken> answer) {
  Client& client = call->client();
  client.files().attributes().getForStat(inode, whileWhole(client, std::move(answer)));
}

// Objects that the file has given up, by a move or with its snapshot, may belong to a writable file
// alone by now. So the data counts only if the file still has the same objects after the read.
Task<Result<ReadAhead::Parts>> readInSnapshot(CallPtr call, FileHandle handle,
                                              ReadRequest request) {
  Client& client = call->client();
  const InodePtr& inode = handle.inode;
  const auto isCurrent = [&] {
    return client.files().attributes().areValid(*inode) && client.snapshot()->isHeld();
  };
  call->onGiveUp(withdrawal(client, inode, request.transfer, Direction::kRead));
  Status status = Done{};
  if (handle.isImplicit && actsAsOtherUser(*call))
    status = co_await checkKeyMayRead(call, inode->id);
  if (status && !isCurrent()) status = co_await confirmPinAndLayout(client, inode);
  while (status) {
    const auto layout = LayoutView(*inode).current();
    if (!layout) co_return Errno(EIO);
    const auto parts = co_await readUnconfirmed(call, handle, request);
    if (!parts) co_return isGone(parts.errnoOrZero()) ? Errno(EIO) : parts.error();
    if (isCurrent() && !LayoutView(*inode).isNewerThan(*layout)) co_return parts;

    // A shared buffer has the data already, and its batch needs the result there.
    const bool isShared = request.transfer && request.transfer->isShared();
    const auto copy = isShared ? nullptr : copyOfParts(*parts);
    const iovec whole = copy ? iovec{copy->data(), copy->size()} : parts->front();
    if (request.transfer) request.transfer->rewind();
    status = co_await confirmPinAndLayout(client, inode);
    if (!status || LayoutView(*inode).isNewerThan(*layout)) continue;
    co_return co_await awaitInsideCallback<Result<ReadAhead::Parts>>(
        [copy, whole](const auto& done) { done(ReadAhead::Parts(&whole, 1)); });
  }
  co_return status.error();
}

}  // namespace trainfs::client::ops
