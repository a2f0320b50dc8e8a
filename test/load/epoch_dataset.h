// A large dataset, of which each client opens its share in one shuffled epoch. The files have
// chains but no data, so that they can be created in batches by the real client's BatchQueue.
// Owned by Scenarios.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <string>
#include <vector>

#include "client/dirops/batch_queue.h"
#include "load/base/simulation.h"
#include "load/light_client.h"

namespace trainfs::load {

class EpochDataset {
 public:
  // `writer` creates the files.
  EpochDataset(Simulation& simulation, LightClient& writer);

  kj::Promise<void> create();
  kj::Promise<void> readShare(LightClient& node);

 private:
  std::string directoryOf(uint32_t file) const;
  kj::Promise<void> fillDirectories();
  kj::Promise<void> fillInBatches(InodeId directory, uint32_t first);
  kj::Promise<void> fillOneByOne(uint32_t first);
  kj::Promise<void> addAndWait(BatchedChange change);

  Simulation& simulation_;
  LightClient& writer_;
  const uint32_t files_;
  const uint32_t directories_;  // file N is in directory N modulo this
  uint32_t nextDirectory_ = 0;  // to fill
  std::vector<uint32_t> order_;
  client::MdsInbox inbox_;
  client::BatchQueue batches_;
};

}  // namespace trainfs::load
