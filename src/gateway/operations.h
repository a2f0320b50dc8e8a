// The operations of WebHDFS. Each sets its response or a sink for the body, or throws RemoteError.
// trainfs-gateway(8) says where they differ from HDFS.
#pragma once

#include <mutex>
#include <set>

#include "gateway/http_exchange.h"
#include "gateway/request.h"
#include "gateway/user_volume.h"

namespace trainfs::gateway {

// The inodes to which a request is appending. Thread-safe.
struct Appends {
  std::mutex mutex;
  std::set<uint64_t> inodes;
};

// A copy is valid until the request ends.
struct Context {
  HttpExchange& http;
  const Request& request;
  const UserVolume& volume;
  Appends& appends;
};

// data_operations.cc
void openFile(const Context& context);
void getFileChecksum(const Context& context);
void createFile(const Context& context);
void appendToFile(const Context& context);

// status_operations.cc
void getFileStatus(const Context& context);
void listStatus(const Context& context);
void listStatusBatch(const Context& context);
void getQuotaUsage(const Context& context);
void getContentSummary(const Context& context);
void getBlockLocations(const Context& context);
void getLocatedBlocks(const Context& context);
void getSpace(const Context& context);
void getServerDefaults(const Context& context);
void getTrashRoot(const Context& context);
void getHomeDirectory(const Context& context);
void checkAccess(const Context& context);

// change_operations.cc
void makeDirectories(const Context& context);
void renamePath(const Context& context);
void deletePath(const Context& context);
void truncateFile(const Context& context);
void setPermission(const Context& context);
void setOwner(const Context& context);
void setTimes(const Context& context);
void setReplication(const Context& context);

// Like mkdir -p. The parents that it creates get the mode 755.
void ensureDirectory(const UserVolume& volume, const std::string& path, uint32_t mode);

}  // namespace trainfs::gateway
