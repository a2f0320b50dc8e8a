// Checks that the source of a snapshot mount is in a snapshot, and pins that. Main thread.
#pragma once

#include <chrono>
#include <functional>
#include <string>

#include "client/client.h"

namespace trainfs::client {

class SnapshotSource {
 public:
  // For Client::chooseRoot().
  void noteDirectory(const std::string& path, const Attributes& attributes);
  // After that. The arguments and the errors are those of Client::chooseRoot().
  Status pin(Client& client, std::chrono::seconds timeout,
             const std::function<void()>& whileWaiting, std::string& message) const;

 private:
  std::string path_ = "/", topPath_;
  InodeId top_;  // the first sealed directory
  bool isSealed_ = false;
};

// Call it before the process has other threads.
void avoidReclaimDeadlock();

}  // namespace trainfs::client
