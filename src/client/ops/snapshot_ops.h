// What the operations do in addition for the client of a snapshot mount. The cache above it keeps
// their results for ever, so none may come from a snapshot that is being deleted. See
// docs/design/snapshot-mounts.md. The rules for all operations are in call_context.h.
#pragma once

#include <sys/stat.h>

#include <utility>

#include "client/mds/snapshot_pin.h"
#include "client/ops/data_ops.h"

namespace trainfs::client::ops {

// An answer that passes its result on once the snapshot is known to be whole. For any other client
// it is `answer` itself.
template <typename T>
Answer<T> whileWhole(Client& client, Answer<T> answer) {
  SnapshotPin* pin = client.snapshot();
  if (pin == nullptr) return answer;
  return [pin, answer = std::move(answer)](Result<T> result) {
    if (pin->isHeld()) return answer(std::move(result));
    pin->confirm([answer, result = std::move(result)](Status whole) {
      if (!whole) return answer(whole.error());
      answer(result);
    });
  };
}

// The same for a lookup, which also fails with EIO if it finds an inode that can change.
Answer<Entry> whileWholeAndSealed(Client& client, Answer<Entry> answer);
// Below feature level 9, root could unseal a part of a snapshot.
inline bool isMutable(const Attributes& inode) {
  return (S_ISREG(inode.mode) || S_ISDIR(inode.mode)) && (inode.flags & kSealed) == 0;
}

// The attributes for stat(2), for any client.
void getAttributes(const CallPtr& call, const InodePtr& inode, Answer<Inodes::Taken> answer);

// What read() does for the client of a snapshot mount.
Task<Result<ReadAhead::Parts>> readInSnapshot(CallPtr call, FileHandle handle, ReadRequest request);

}  // namespace trainfs::client::ops
