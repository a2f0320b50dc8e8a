// Which file system each mount source of this command means. The first identity that the command
// accepts for a source holds for all its later connections, so the process remembers it.
// Thread-safe. docs/design/identity.md.
#pragma once

#include <kj/async-io.h>

#include <cstdint>
#include <string>

#include "admin/cluster/mounts.h"
#include "protocol/identity.h"

namespace trainfs::tfs {

// Empty if no server of the source has reported one yet.
std::string expectedUuid(const std::string& source);

// A mount of the source knows which file system it belongs to. An empty UUID changes nothing.
void expectUuid(const std::string& source, const std::string& uuid);

// Returns why the server must be refused, or remembers its identity.
std::string admitServer(const std::string& source, uint16_t mdt, const FileSystemId& offered);

// Greets all servers of the mount unless their MDT is identified already, and warns on stderr of
// those that it will refuse. Returns why the source is ambiguous, or an empty string.
std::string identifySource(kj::AsyncIoContext& io, const Mount& mount);
// The same on a thread that has no event loop.
std::string identifySource(const Mount& mount);

}  // namespace trainfs::tfs
