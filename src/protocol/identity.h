// The identity of a file system, as one of its MDTs reports it. A peer remembers the first identity
// that it sees, and refuses a server that reports another. Pure. docs/design/identity.md.
#pragma once

#include <cstdint>
#include <string>

#include "replica.capnp.h"

namespace trainfs {

struct FileSystemId {
  // The same on all MDTs. Empty if unknown: an older server, or a target that has not joined yet.
  std::string uuid;
  // Of one MDT. It grows with each `trainfs-mds --force-new-cluster`.
  uint64_t generation = 0;
  // No OST has ever registered with this MDT0, or this other MDT has never joined an MDT0. It
  // describes the server's present state, so it is not compared and need not be remembered.
  bool unused = false;
  friend bool operator==(const FileSystemId& one, const FileSystemId& other) {
    return one.uuid == other.uuid && one.generation == other.generation;
  }
};

inline FileSystemId decodeFileSystemId(rpc::FileSystemId::Reader in) {
  return {.uuid = in.getUuid().cStr(), .generation = in.getGeneration(), .unused = in.getUnused()};
}

inline void encodeFileSystemId(const FileSystemId& in, rpc::FileSystemId::Builder out) {
  out.setUuid(in.uuid);
  out.setGeneration(in.generation);
  out.setUnused(in.unused);
}

// Why a peer that remembers `known` must refuse a server that reports `offered`. Empty if it may
// use the server; it then remembers `offered`, unless that has no UUID.
inline std::string identityMismatch(const FileSystemId& known, const FileSystemId& offered) {
  if (known.uuid.empty()) return {};
  if (offered.uuid.empty())
    return offered.unused
               ? "the server has a newly formatted MDT that has not joined this file system"
               : "";
  if (offered.uuid != known.uuid)
    return "the server belongs to another file system of the same name: its UUID is " +
           offered.uuid + ", expected " + known.uuid;
  if (offered.generation < known.generation)
    return "the server is a former member of an MDT that was recovered with --force-new-cluster";
  return {};
}

}  // namespace trainfs
