#include "mds/state/namespace/clones.h"

#include <sys/stat.h>

#include <limits>
#include <utility>

#include "mds/state/model/keys.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/privileges.h"
#include "mds/state/namespace/shares.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::mds {

Attributes clonedAttributes(const Identity& caller, const Attributes& source, Attributes clone) {
  if (caller.uid == 0) clone.uid = source.uid;
  if (maySetGroupId(caller, source.gid)) clone.gid = source.gid;
  clone.mode = source.mode;
  if (clone.uid != source.uid) clone.mode &= ~uint32_t{S_ISUID};
  if (clone.gid != source.gid) clone.mode &= ~uint32_t{S_ISGID};
  clone.sizeBytes = source.sizeBytes;
  clone.usedBytes = source.usedBytes;
  clone.atime = source.atime;
  clone.mtime = source.mtime;
  clone.acls = source.acls;
  clone.absentXattrs = source.absentXattrs;
  return clone;
}

Xattrs xattrsOf(const View& view, InodeId inode) {
  return view.collect(xattrPrefix(inode), [](std::string_view key, std::string_view value) {
    return std::pair<std::string, std::string>(xattrName(key), value);
  });
}

Xattrs clonedXattrs(const View& view, const Identity& caller, InodeId source) {
  auto xattrs = xattrsOf(view, source);
  std::erase_if(xattrs, [&](const auto& xattr) {
    return caller.uid != 0 && !xattr.first.starts_with("user.") && !aclNamed(xattr.first);
  });
  return xattrs;
}

void replaceXattrs(Txn& txn, InodeId inode, const Xattrs& xattrs) {
  for (const auto& key : keysOf(txn, xattrPrefix(inode))) txn.erase(key);
  for (const auto& [name, value] : xattrs) txn.put(xattrKey(inode, name), value);
}

bool isChanging(const View& view, InodeId file) {
  return view.hasAny(byInodePrefix(Relation::kWriter, file)) || truncating(view, file);
}

Status mayShare(const View& view, InodeId file, const Layout& layout) {
  if (layout.sharing >= std::numeric_limits<uint32_t>::max() - 1 ||
      (layout.isShared() && holdersOf(view, file, layout).size() == kHoldersMax))
    return Errno(EMLINK);
  return Done{};
}

void shareData(Txn& txn, InodeRecord& source, Layout layout, InodeRecord& clone,
               uint32_t formerGeneration) {
  const InodeId from = source.attributes.inode, to = clone.attributes.inode;
  if (const auto data = dataOf(txn, from); !data.empty()) txn.put(dataKey(to), data);
  if (striping::anyExists(layout)) {
    if (!layout.isShared()) {
      ++layout.sharing;
      source.layout = striping::encodeLayout(layout);
      putInode(txn, source);
      addHolder(txn, from, layout);
    }
    layout.source = layout.objectInode(from);
    addHolder(txn, to, layout);
  } else {
    layout = striping::shapeOf(layout);
    layout.released = isReleased(source);
    layout.generation = nextGeneration(txn, to, formerGeneration);
  }
  clone.layout = striping::encodeLayout(layout);
  copyOrigin(txn, from, to);
}

bool haveSameData(const View& view, const InodeRecord& one, const InodeRecord& other) {
  const InodeId oneId = one.attributes.inode, otherId = other.attributes.inode;
  const auto first = decodeLayoutOf(one), second = decodeLayoutOf(other);
  if (first.released || second.released) return haveSameOrigin(view, oneId, otherId);
  const bool hasObjects = striping::anyExists(first) || striping::anyExists(second);
  if (hasObjects && (first.generation != second.generation ||
                     first.objectInode(oneId) != second.objectInode(otherId)))
    return haveSameOrigin(view, oneId, otherId);  // each may have been restored by itself
  return dataOf(view, oneId) == dataOf(view, otherId);
}

}  // namespace trainfs::mds
