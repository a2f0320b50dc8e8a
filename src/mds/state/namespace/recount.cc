#include "mds/state/namespace/recount.h"

#include <dirent.h>

#include "mds/state/model/key_bytes.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "striping/layout.h"
#include "trainfs/protocol/absent_xattrs.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::mds {
namespace {

// Directories between one and the root: more are a loop.
constexpr uint32_t kDepthMax = 1 << 20;

}  // namespace

uint32_t countLinks(const View& view, const InodeRecord& record) {
  InodeId inode = record.attributes.inode;
  // Of a part of a directory the MDT that has the inode knows the name.
  bool named = record.parent != kNoInode || inode.birthMdt() != mdtIndex(view);
  uint32_t links = named ? 1 : 0;
  if (record.isDirectory()) {
    if (named) links = 2;
    view.forEach(directoryPrefix(inode),
                 [&](auto, auto value) { links += decodeEntry(value).type == DT_DIR; });
  } else {
    view.forEach(linksPrefix(inode), [&](auto, auto) { ++links; });
  }
  return links;
}

PresentXattrs presentXattrs(const View& view, InodeId inode) {
  PresentXattrs present;
  view.forEach(xattrPrefix(inode), [&](std::string_view key, std::string_view) {
    auto name = xattrName(key);
    if (auto which = aclNamed(name))
      present.acls |= *which;
    else
      present.others |= absentBitOf(name);
  });
  return present;
}

bool isGarbageInUse(const View& view, std::string_view key) {
  auto inode = inodeOfGarbageKey(key);
  if (isReplacedAndHeld(view, key)) return false;
  // The keys of garbage, of replaced objects and of holders differ only in their first byte.
  const std::string objects(key.substr(1));
  if (view.hasAny(std::string(kSharesPrefix) + objects)) return true;
  if (trashKeepsObjects(view, inode, static_cast<uint32_t>(readBigEndian(key.substr(1 + 8)))))
    return true;
  auto record = findInode(view, inode);
  if (!record) return false;
  const auto layout = decodeLayoutOf(*record);
  return garbageKey(layout.objectInode(inode), layout.generation).substr(1) == objects;
}

bool mayHaveOnMdt(const InodeRecord& record, size_t bytes) {
  return record.isRegular() && bytes != 0 && !isReleased(record) &&
         striping::bytesOnMdt(decodeLayoutOf(record), {0, bytes}) == bytes;
}

bool isBelowRoot(const View& view, const InodeRecord& directory) {
  auto above = directory.parent;
  for (uint32_t depth = 0; above != kRootInode; ++depth) {
    if (!onSameMdt(above, directory.attributes.inode)) return true;  // as far as is known here
    auto next = findInode(view, above);
    if (!next || depth == kDepthMax) return false;
    above = next->parent;
  }
  return true;
}

}  // namespace trainfs::mds
