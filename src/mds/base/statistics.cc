#include "mds/base/statistics.h"

#include <capnp/schema.h>

#include <ctime>

#include "mds.capnp.h"
#include "process/host_counters.h"

namespace trainfs::mds {

std::string Statistics::text() const {
  std::string text;
  appendSince(text, since);
  for (size_t i = 0; i < calls.size(); ++i)
    appendTimer(text, std::string("request.") + kCallNames[i], calls[i]);
  for (size_t i = 0; changeName(i) != nullptr; ++i)
    appendTimer(text, std::string("change.") + changeName(i), changes[i]);
  appendTimer(text, "storage.log", storage.log);
  appendTimer(text, "storage.store", storage.store);
  timespec cpu{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu);
  appendHostValue(text, "loop.cpu_us", (cpu.tv_sec * 1'000'000) + (cpu.tv_nsec / 1000));
  appendHostValue(text, "loop.uptime_us",
                  std::chrono::steady_clock::now().time_since_epoch() / std::chrono::microseconds(1));
  return text;
}

const char* changeName(size_t kind) {
  auto kinds = capnp::Schema::from<rpc::Operation>().getUnionFields();
  if (kind >= std::min<size_t>(kinds.size(), Statistics::kChangesMax)) return nullptr;
  return kinds[static_cast<kj::uint>(kind)].getProto().getName().cStr();
}

void BucketStatistics::set(const BucketCounts& counts) {
  queued.set(counts.queued);
  running.set(counts.running);
  blockedFiles.set(counts.blockedFiles);
  longestWaitSeconds.set(counts.longestWaitSeconds);
  agents.set(counts.agents);
}

void TrashStatistics::set(const TrashGauges<uint64_t>& gauges) {
  entries.set(gauges.entries);
  dataBytes.set(gauges.dataBytes);
  metadataBytes.set(gauges.metadataBytes);
  oldestSeconds.set(gauges.oldestSeconds);
}

void Statistics::setChains(const ChainCounts& counts) {
  chains.redundant.set(counts.redundant);
  chains.degraded.set(counts.degraded);
  chains.rebuilding.set(counts.rebuilding);
  chains.readOnly.set(counts.readOnly);
  chains.unavailable.set(counts.unavailable);
  chains.moves.set(counts.moves);
  chains.objectsDone.set(counts.objectsDone);
  chains.objectsTotal.set(counts.objectsTotal);
}

}  // namespace trainfs::mds
