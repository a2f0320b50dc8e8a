// What one process of a training job does on one client. Scenarios runs these on all clients.
// A wrong result is an exception.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "load/base/simulation.h"
#include "load/light_client.h"

namespace trainfs::load {

kj::Promise<void> writeFile(LightClient& node, std::string path, uint64_t sizeBytes,
                            std::string layout = {});

// ---- a dataset with one directory for each class ----

kj::Promise<void> writeClass(Simulation& simulation, LightClient& node, uint32_t index);
// Lists all directories, as a data loader does when it starts.
kj::Promise<void> listDataset(Simulation& simulation, LightClient& node);
// Opens, reads and closes this client's random share of the files.
kj::Promise<void> readEpoch(Simulation& simulation, LightClient& node, bool recordLatency);

// ---- a sharded checkpoint ----

// mkdir -p, create, write, fsync, close and rename. Calls `onCreated` after the create.
kj::Promise<void> writeShard(LightClient& node, std::string directory,
                             std::function<void()> onCreated);
kj::Promise<void> verifyShards(Simulation& simulation, LightClient& node, std::string directory);

// ---- a file that all clients wait for ----

struct Marker {
  std::string path;
  uint32_t pollers = 0;  // clients that have found it missing, or have failed to look
  std::optional<Clock::time_point> createSent;
  bool created = false;  // the create was acknowledged
};
kj::Promise<void> pollFor(Simulation& simulation, LightClient& node, Marker& marker);
// Waits until all clients are polling.
kj::Promise<void> createMarker(Simulation& simulation, LightClient& node, Marker& marker);

// ---- files on the real OSS, one for each OST ----

kj::Promise<void> writeRealFiles(Simulation& simulation, LightClient& node);
kj::Promise<void> readRealFiles(Simulation& simulation, LightClient& node);

}  // namespace trainfs::load
