// How many connections a server has and has refused. ConnectionStats in oss.capnp is the wire form.
#pragma once

#include <cstdint>

namespace trainfs {

struct ConnectionStats {
  uint32_t open = 0;
  uint32_t limit = 0;              // 0: the server does not report its connections
  uint64_t refused = 0;            // since the server started
  uint32_t refusedAgoSeconds = 0;  // age of the last refusal, if there was one
};

template <typename Builder>
void encodeConnections(const ConnectionStats& stats, Builder out) {
  out.setOpen(stats.open);
  out.setLimit(stats.limit);
  out.setRefused(stats.refused);
  out.setRefusedAgoSeconds(stats.refusedAgoSeconds);
}

template <typename Reader>
ConnectionStats decodeConnections(Reader in) {
  return {.open = in.getOpen(),
          .limit = in.getLimit(),
          .refused = in.getRefused(),
          .refusedAgoSeconds = in.getRefusedAgoSeconds()};
}

}  // namespace trainfs
