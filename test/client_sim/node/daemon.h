// One client process: the real Client, on the simulator's event loop. It is never destroyed, so its
// end leaves the restart records as a SIGKILL does.
#pragma once

#include "client_sim/cluster/mount_facts.h"

namespace trainfs::client {
class BufferFence;
class Client;
}  // namespace trainfs::client

namespace trainfs::client_sim {

class Daemon {
 public:
  enum class Mode { kWriteBehind, kMountOptions, kSynchronous, kSnapshot };

  // It takes the records of `predecessor`, which may be null. `check` runs after each of its steps.
  static Daemon& create(MountFacts& mount, Host& machine, Mode mode, Daemon* predecessor,
                        Action check);

  virtual client::Client& client() = 0;
  virtual client::BufferFence& fence() = 0;
  virtual Host& host() = 0;
  virtual void resetConnections() = 0;
  virtual void exit(bool closesConnections) = 0;

 protected:
  ~Daemon() = default;
};

}  // namespace trainfs::client_sim
