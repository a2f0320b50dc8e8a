// What a successor may do with a FUSE request that its predecessor has left without a reply. Pure.
#pragma once

#include <linux/fuse.h>

#include "fuse_client/restart/mount_records.h"

namespace trainfs::client {

enum class RequestClass : uint8_t {
  kNoReply,     // FORGET and INTERRUPT
  kRepeatable,  // running it again does no harm
  kFlush,       // the same, but it may have taken an error that only its reply reports
  kRelease,     // it has to run again, because nobody would see its failure
  kWrite,       // at a fixed offset: repeatable with its data, which a record may lack
  kMutation,    // it may have happened, and must not happen twice
  kRestart,     // of `tfs client restart`
};

fuse_in_header headerOf(const RequestRecord& request);
RequestClass classOf(const RequestRecord& request);
// A read or write in memory that the caller shares with the client.
bool usesSharedBuffer(const RequestRecord& request);
bool isWhole(const RequestRecord& request);

}  // namespace trainfs::client
