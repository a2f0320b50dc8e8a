// The authentication policy in the store.
#pragma once

#include <cstdint>

#include "mds/state/model/keys.h"
#include "mds/state/store/store.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {

// 0: there is no policy. It does not decode the states of the keys, of which there can be
// thousands.
inline uint64_t storedPolicyVersion(const View& view) {
  const auto policy = view.get(kAuthPolicyKey);
  if (!policy) return 0;
  Reader reader(*policy);
  reader.get<uint8_t>();  // the version of the format
  return reader.get<uint64_t>();
}

}  // namespace trainfs::mds
