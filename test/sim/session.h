// A simulated client's session with one MDT, at whichever of its servers leads. Nothing that is
// asked in it fails because a server is away.
#pragma once

#include <capnp/rpc-twoparty.h>
#include <kj/async-io.h>

#include <memory>
#include <string>

#include "client/mds/mds_client.h"
#include "mds.capnp.h"
#include "sim/cache.h"
#include "sim/world.h"
#include "trainfs/result.h"

namespace trainfs::sim {

class Session {
 public:
  Session(World& world, World::Host client, uint16_t mdt);

  // Nothing: the session has ended meanwhile, and nobody can tell whether it was done.
  kj::Promise<std::optional<Result<client::Outcome>>> execute(const client::Operation& operation,
                                                              uint32_t uid);
  kj::Promise<Result<client::LookedUp>> lookup(InodeId directory, std::string name);
  kj::Promise<Result<client::Node>> getattr(InodeId inode);
  Cache& cache() { return *cache_; }

 private:
  struct Link {
    explicit Link(kj::Own<kj::AsyncIoStream> given) : stream(kj::mv(given)), rpc(*stream) {}
    kj::Own<kj::AsyncIoStream> stream;
    capnp::TwoPartyClient rpc;
    kj::Maybe<rpc::Session::Client> session;
  };
  template <typename Results>
  using Answer = kj::Maybe<capnp::Response<Results>>;

  // Nothing: it was asked in a session that has ended.
  template <typename Results, typename Ask>
  kj::Promise<Answer<Results>> ask(Ask ask);
  template <typename Results, typename Ask>
  kj::Promise<capnp::Response<Results>> insist(Ask ask);
  kj::Promise<void> connect();
  kj::Promise<bool> open(Link& link);
  // A sign of life every few seconds.
  kj::Promise<void> renewForever();

  World& world_;
  const World::Host client_;
  const uint16_t mdt_;
  const std::shared_ptr<Cache> cache_ = std::make_shared<Cache>();
  kj::Duration trust_ = 0 * kj::SECONDS;  // in it, from a renewal on
  std::shared_ptr<Link> link_;            // null: it has to find a server
  uint64_t id_ = 0, resumptions_ = 0, sequence_ = 0;
  uint32_t epoch_ = 0;
  kj::Promise<void> renewing_;
};

}  // namespace trainfs::sim
