// Queries the MDS through a mount, for a user who has no key or may not read quotas directly. Each
// call takes a bounded time. Format: docs/formats/mount.md.
#pragma once

#include <capnp/serialize.h>

#include <chrono>
#include <memory>
#include <string>

#include "admin/cluster/mounts.h"
#include "protocol/relay.h"
#include "protocol/sections.h"

namespace trainfs::tfs {

struct RelayReply {
  int code = 0;       // an errno. EPERM: the caller may not see this
  std::string error;  // the same for people
  kj::Array<capnp::word> words;
  std::unique_ptr<capnp::FlatArrayMessageReader> message;  // of `words`; null after an error
};

// True if tfs has no key, and a mount can pass queries on.
bool mayRelay(const Mount& mount);
// True if tfs has no key, and the mount has one.
bool usesRelay(const Mount& mount);

// Both query the MDT `mount.mdt`. The message holds the results of Mds.status or Mds.quotas.
// They throw kj::Exception if the reply is malformed.
RelayReply relayStatus(const Mount& mount, StatusSections sections, std::chrono::seconds timeout);
RelayReply relayQuotas(const Mount& mount, const QuotaQuery& query);
// The results of Mds.activity: the caller's jobs, or only those of that profile or name.
RelayReply relayActivity(const Mount& mount, uint64_t profile, const std::string& job);

}  // namespace trainfs::tfs
