// The values that MDTs exchange for a walk through the trash (mdt_peer.capnp). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "mds/state/model/command.h"
#include "mds/state/namespace/trash/revival.h"
#include "trainfs/protocol/trash.h"

namespace trainfs::mds {

// A directory that a walk is in, whether it exists or was removed.
struct TrashFrame {
  InodeId directory;
  std::string path;          // from the anchor
  uint16_t depth = 0;        // the names in that path
  uint16_t liveDepth = 0;    // the existing directories so far, from the request's path on
  bool isSelected = false;   // the request is about its removal, and it has not been restored yet
  InodeId target;            // kRestore: the directory that gets its entries; none: not made yet
  uint16_t targetError = 0;  // the errno for which it cannot be made
  // The walk is only about one MDT's entries. The directory's MDT has then set the rest.
  bool isStripe = false;
  bool isLive = false, mayList = false;
  bool isOwnTarget = false;  // a restore has made the target of this directory
  uint32_t owner = 0;
};

// The part of a step that begins at a frame. The request's cursor begins there too.
struct TrashWalkPart {
  TrashVerb verb = TrashVerb::kList;
  TrashRequest request;
  InodeId destination;  // the directory of the request's `to`
  Identity identity;    // as the key maps it
  uint64_t keyId = 0;
  bool isRestricted = false, mayCreateDevices = false;
  TrashFrame frame;
};

struct TrashWalkResult {
  TrashPage page;
  bool needsTarget = false;  // it cannot go on until the frame has one
};

// What one MDT knows of an inode that removed names refer to.
struct KeptFacts {
  std::optional<RestoreSource> source;  // only on the inode's MDT
  bool isLost = false;                  // it has data on a chain that is lost
  bool isShared = false;                // another file has its objects
  std::optional<RemovalNotes> notes;    // of a directory
  bool hasNames = false;                // likewise
};

// The decoders throw kj::Exception for a malformed message.
std::string encodeTrashWalkPart(const TrashWalkPart& part);
TrashWalkPart decodeTrashWalkPart(std::string_view bytes);
std::string encodeTrashWalkResult(const TrashWalkResult& result);
TrashWalkResult decodeTrashWalkResult(std::string_view bytes);
std::string encodeKeptFacts(const KeptFacts& facts);
KeptFacts decodeKeptFacts(std::string_view bytes);

}  // namespace trainfs::mds
