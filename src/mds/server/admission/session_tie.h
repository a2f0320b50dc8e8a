// What one connection is to a session: the one that carries its requests, or its lifeline. When
// both have ended as they do at the exit of a process, it ends the session. Owned by the
// connection, on the MDS event loop.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "mds.capnp.h"
#include "mds/coordination/sessions/session_service.h"
#include "mds/server/admission/peer.h"
#include "mds/server/service/core.h"

namespace trainfs::mds {

class SessionTie {
 public:
  // `admitLifeline` returns false if the server has no room for one. It is not called after
  // ended().
  explicit SessionTie(std::function<bool()> admitLifeline = nullptr)
      : admitLifeline_(std::move(admitLifeline)) {}

  // The session has been opened or resumed on this connection.
  void tieMain(const std::shared_ptr<Core>& core, const OpenedSession& opened, const Peer& peer,
               rpc::SessionRequest::Reader request, rpc::SessionOpened::Builder reply);
  // Returns an errno.
  int tieLifeline(const std::shared_ptr<Core>& core, const Peer& peer,
                  rpc::Lifeline::Reader request);

  bool isLifeline() const { return line_ == ExitWatch::Line::kLifeline; }
  bool mayBeSilent() const;
  // Such an ending is no reason for a warning.
  bool expects(PeerEnding ending) const;
  void ended(PeerEnding ending);

 private:
  // Null if the session is ending, or has moved to another connection.
  std::shared_ptr<Session> session() const;

  std::function<bool()> admitLifeline_;
  std::weak_ptr<Core> core_;
  std::weak_ptr<Session> session_;
  uint64_t attachment_ = 0;
  ExitWatch::Line line_ = ExitWatch::Line::kMain;
};

}  // namespace trainfs::mds
