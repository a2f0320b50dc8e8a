// What the caller of a step through a tree may do. No kernel checks these entries, so the MDS does,
// for every key. Pure.
#pragma once

#include "mds/state/model/records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

struct TreeUser {
  Identity identity;          // as the key maps it
  bool isRestricted = false;  // the key
  bool mayCreateDevices = false;
  uint64_t removal = 0;  // see Identity in mds.capnp

  bool isRoot() const { return identity.uid == 0; }
  bool owns(const Attributes& inode) const { return isRoot() || inode.uid == identity.uid; }
  bool isInGroup(uint32_t gid) const;
  bool may(const View& view, const InodeRecord& inode, uint8_t wanted) const;
  // It could give itself any permission for the inode.
  bool controls(const Attributes& inode) const { return owns(inode) && !isBarredFrom(inode); }
  // An administrator's unfinished snapshots and backups are uncharged.
  bool isBarredFrom(const Attributes& inode) const {
    return isRestricted && (inode.flags & kUncharged) != 0;
  }
};

}  // namespace trainfs::mds
