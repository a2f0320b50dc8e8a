// What all parts of FileIo work with: the servers, the inode table and the buffered writes.
// Thread-safe.
#pragma once

#include "base/task.h"
#include "client/base/alarms.h"
#include "client/base/outstanding.h"
#include "client/cache/attribute_view.h"
#include "client/cache/coherence.h"
#include "client/cache/inodes.h"
#include "client/file/write_back.h"
#include "client/mds/mds_client.h"
#include "client/oss/data_client.h"

namespace trainfs::client {

using Pass = OrderedAccess::Pass;

struct IoContext {
  MdsClient& mds;
  DataClient& data;
  Inodes& inodes;
  Coherence& coherence;
  Outstanding& recalls;
  Alarms& alarms;
  WriteBack writeBack{mds, data, alarms, inodes.records()};

  // No other client writes the file, or will before this one has been recalled.
  bool isAlone(const InodePtr& inode) const { return AttributeView(*inode).isLent(coherence); }
  // An OST that may hold part of the file is down.
  bool needsDownOst(Inode& inode) const;
};

// Runs `operation` alone on the inode, after the write-backs of mapped pages that have begun.
void exclusively(const InodePtr& inode, OrderedAccess::Operation operation);
Task<Access> exclusively(InodePtr inode);

}  // namespace trainfs::client
