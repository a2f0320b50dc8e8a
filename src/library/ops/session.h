// One process's client of a file system, with the threads that it needs. Thread-safe.
#pragma once

#include <chrono>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

#include "client/base/clock_map.h"
#include "client/client.h"
#include "client/move/unsharer.h"
#include "library/base/loop.h"
#include "library/base/options.h"

namespace trainfs::library {

using client::Client;
using client::InodePtr;

// Keeps an inode in the client's cache, as a lookup by the kernel does for a mount.
class Pin {
 public:
  Pin() = default;
  Pin(client::Inodes& inodes, InodePtr inode);
  Pin(const Pin& other);
  Pin(Pin&& other) noexcept = default;
  Pin& operator=(Pin other) noexcept;
  ~Pin();

  const InodePtr& get() const { return inode_; }  // may be null

 private:
  client::Inodes* inodes_ = nullptr;
  InodePtr inode_;
};

// The node's settings of proc_sys_fs(5), which a mount on it would obey.
struct Protections {
  bool hardlinks = true, symlinks = true;
  int regular = 1;
};

class Session {
 public:
  // `uuid` is what the file system must have; empty: any. On failure it sets `message`.
  static Result<std::shared_ptr<Session>> open(const Options& options, const std::string& uuid,
                                               std::string& message);
  Session(const Options& options, const std::string& uuid, std::shared_ptr<auth::Keyring> keyring);
  // Not on a thread of the library. No call may be running, but batches that were cancelled may.
  ~Session();

  Client& client() { return client_; }
  const Options& options() const { return options_; }
  const Protections& protections() const { return protections_; }
  const std::string& uuid() const { return uuid_; }
  bool hasKey() const { return hasKey_; }
  bool isReadOnly() const { return isReadOnly_; }

  // The client drops the entries of a directory that is not pinned.
  void keepDirectory(const Pin& directory);

  // The loop of the thread that runs batches. It runs until all its coroutines have ended, so each
  // must hold a backgroundWork().
  const LoopPtr& background();
  std::shared_ptr<void> backgroundWork();

  // Reports what is left and ends the session, so that other clients need not wait for its lease.
  void end(std::chrono::milliseconds timeout);

 private:
  static constexpr size_t kDirectoriesMax = 64 * 1024;

  Status connect(bool withDiskCache, std::string& message);
  Task<> stopBackground();

  const Options options_;
  const Protections protections_;
  const bool hasKey_, isReadOnly_;
  std::string uuid_;
  bool isConnected_ = false;
  client::NoUpperCache upper_;
  Client client_;
  client::Unsharer unsharer_{client_};
  std::once_flag ended_;

  std::mutex directoriesMutex_;
  client::ClockMap<InodeId, Pin> directories_{kDirectoriesMax};

  const LoopPtr background_ = std::make_shared<Loop>();
  std::once_flag backgroundStarted_;
  std::thread backgroundThread_;
  std::atomic<size_t> backgroundUsers_{1};  // the session itself is one
  bool isBackgroundDone_ = false;           // of that thread
};
using SessionPtr = std::shared_ptr<Session>;

// Runs at exit(3), and ends the sessions that the host has not closed.
void endSessionsAtExit();

}  // namespace trainfs::library
