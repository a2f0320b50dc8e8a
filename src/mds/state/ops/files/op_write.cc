// Data of a file that is on the MDT instead of on OSTs, by its layout. Logged and replicated as all
// else, so it is durable when it is answered, and in order with whatever sets the file's size.
#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/buckets/unwritten.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/privileges.h"
#include "mds/state/ops/op_run.h"
#include "striping/layout.h"

namespace trainfs::mds {

Result<Outcome> run(const WriteOp& op, const Command& command, Txn& txn) {
  if (!related(txn, Relation::kWriter, command.session, op.inode)) return Errno(ESTALE);
  auto record = loadInode(txn, op.inode);
  if (!record) return record.error();
  if (isSealEnforced(txn, record->attributes)) return Errno(EROFS);
  if (isReleased(*record)) return Errno(ENODATA);
  FileRange range{op.offsetBytes, op.data.size()};
  if (range.lengthBytes == 0 ||
      striping::bytesOnMdt(decodeLayoutOf(*record), range) != range.lengthBytes)
    return Errno(EINVAL);
  if (op.atEnd && record->attributes.sizeBytes != op.offsetBytes) return Errno(EIO);
  auto data = dataOf(txn, op.inode);
  data.resize(std::max(data.size(), range.endBytes()));
  data.replace(range.offsetBytes, range.lengthBytes, op.data);

  auto& attributes = record->attributes;
  const auto before = attributes;
  attributes.sizeBytes = std::max(attributes.sizeBytes, range.endBytes());
  attributes.usedBytes = std::max(attributes.usedBytes, roundUpToAllocation(data.size()));
  if (auto allowed = mayCharge(txn, command, &before, &attributes); !allowed)
    return allowed.error();
  noteWritten(attributes, timeOfChange(txn, attributes, command.now));
  if (op.killPrivileges) killPrivileges(txn, attributes, command.now);
  txn.put(dataKey(op.inode), data);
  charge(txn, &before, &attributes, command.now);
  putInode(txn, *record);
  noteWrite(txn, op.inode);
  return Outcome{.inode = op.inode};
}

}  // namespace trainfs::mds
