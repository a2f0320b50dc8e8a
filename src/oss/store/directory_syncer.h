// Makes the directory entries of object files durable. Callers that arrive before a directory's
// fsync has begun share it. Part of an ObjectStore; runs on its reactor.
#pragma once

#include <bitset>
#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "oss/loop/reactor.h"
#include "oss/store/store_io.h"
#include "oss/store/sync_round.h"
#include "trainfs/result.h"

namespace trainfs::oss {

class DirectorySyncer {
 public:
  DirectorySyncer(Reactor& reactor, StoreIo& io) : reactor_(reactor), io_(io) {}
  DirectorySyncer(const DirectorySyncer&) = delete;

  // After a failed fsync, the OST refuses all modifications.
  Task<Status> syncDirectory(uint16_t directory);
  // Whether this worker has synced the directory and its ancestors.
  bool isDurable(uint16_t directory) const { return durableDirectories_[directory]; }
  void setNotDurable(uint16_t directory) { durableDirectories_[directory] = false; }

 private:
  struct DirectorySync {
    explicit DirectorySync(Reactor& reactor) : turn(reactor, 1) {}
    Permits turn;
    std::shared_ptr<SyncRound> next;
  };

  Task<Status> syncDirectoryNow(uint16_t directory);
  Task<Status> syncPath(std::string path);

  Reactor& reactor_;
  StoreIo& io_;
  std::map<uint16_t, DirectorySync> directorySyncs_;
  std::bitset<65536> durableDirectories_;
};

}  // namespace trainfs::oss
