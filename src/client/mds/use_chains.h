// The call that adds chains to a partial cluster map.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "client/mds/mds_question.h"

namespace trainfs::client {

// `done` runs whatever the outcome. The chains arrive through MdsEvents::mapChanged().
inline void useChains(MdsClient& mds, uint16_t mdt, std::vector<uint32_t> chains,
                      std::function<void()> done) {
  auto send = [chains = std::move(chains)](rpc::Session::Client& session) {
    auto request = session.useChainsRequest();
    request.setChains(kj::arrayPtr(chains.data(), chains.size()));
    return request.send();
  };
  auto call = makeQuestion<Done>(MdsCallKind::kOther, std::move(send), kNoResult,
                                 Answer<Done>([done = std::move(done)](const Status&) { done(); }));
  call->mdt = mdt;
  mds.call(std::move(call));
}

}  // namespace trainfs::client
