#include "client/mds/mds_call.h"

#include <algorithm>

namespace trainfs::client {

void MdsCall::count(Statistics& statistics) const {
  if (!answered || (waits && kind != MdsCallKind::kHold)) return;
  using std::chrono::nanoseconds;
  auto atMost = [](uint64_t told, nanoseconds most) {
    return nanoseconds(std::min<uint64_t>(told, most.count()));
  };
  auto away = answered->at - sent;
  auto there = atMost(answered->tookNanoseconds, away);
  auto disk = atMost(answered->diskNanoseconds, there);
  TimeParts parts{.queue = sent - made, .wire = away - there, .server = there - disk, .disk = disk};
  for (auto* timer :
       {&statistics.of(kind), mutation ? &statistics.mdsChanges : &statistics.mdsQuestions})
    timer->add(answered->at - made, answered->failed, parts);
}

}  // namespace trainfs::client
