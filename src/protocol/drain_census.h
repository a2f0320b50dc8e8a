// What is left on OSTs that are to be drained, as plain values. See drain.capnp. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>

namespace trainfs {

struct OstUse {
  uint64_t files = 0, bytes = 0, pending = 0, kept = 0;
};

// Its size is limited by the numbers of OSTs, pools and chains.
struct DrainCensus {
  std::map<uint32_t, OstUse> osts;
  std::map<std::string, uint64_t> poolBytes;  // of single-copy stripes; no name: no pool
  std::map<uint32_t, uint64_t> chainBytes;    // of one copy or fragment of their stripes

  // `Message` has the field `loads`.
  template <typename Message>
  void encodeLoads(Message out) const {
    auto loads = out.initLoads(poolBytes.size() + chainBytes.size());
    uint32_t next = 0;
    for (const auto& [pool, bytes] : poolBytes) {
      loads[next].setPool(pool.c_str());
      loads[next++].setBytes(bytes);
    }
    for (const auto& [chain, bytes] : chainBytes) {
      loads[next].setChain(chain);
      loads[next++].setBytes(bytes);
    }
  }
  template <typename Message>
  void addLoads(const Message& in) {
    for (const auto load : in.getLoads()) {
      auto& bytes =
          load.getChain() != 0 ? chainBytes[load.getChain()] : poolBytes[load.getPool().cStr()];
      bytes += load.getBytes();
    }
  }
};

}  // namespace trainfs
