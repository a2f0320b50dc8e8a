// One operation of the library: its session, its user and its loop. Used by the thread of that
// loop.
#pragma once

#include <memory>
#include <string>

#include "client/activity/caller.h"
#include "client/ops/call_context.h"
#include "library/base/loop.h"
#include "library/ops/session.h"
#include "protocol/permissions.h"

namespace trainfs::library {

using client::Identity;

// An inode, and the attributes that it had when it was found.
struct Found {
  Pin pin;
  Attributes attributes;

  explicit operator bool() const { return pin.get() != nullptr; }
  const InodePtr& inode() const { return pin.get(); }
  InodeId id() const { return pin.get()->id; }
};

class Call {
 public:
  // A key that imposes a user replaces `identity`.
  Call(Session& session, Identity identity, uint32_t umask, LoopPtr loop);

  Session& session() const { return session_; }
  Client& client() const { return session_.client(); }
  const Identity& identity() const { return identity_; }
  Loop& loop() const { return *loop_; }

  // For one operation of client/ops.
  client::CallPtr context() const;
  template <typename T>
  Reply<T> reply() const {
    return Reply<T>(loop_);
  }
  // Starts an operation of client/ops, with a new context before `arguments` and the answer after.
  template <typename T, typename Operation, typename... Arguments>
  Reply<T> start(Operation operation, Arguments&&... arguments) const {
    auto replied = reply<T>();
    operation(context(), std::forward<Arguments>(arguments)..., replied.callback());
    return replied;
  }

  // Await it before anything else if IdleGate::Use::mustWait(). It takes a few seconds at most.
  Task<Status> wakeSessions();

  // The inode with its present attributes.
  Task<Result<Found>> refresh(InodePtr inode);

  // ---- permissions, as Linux checks them ----
  bool isRoot() const { return identity_.uid == 0; }
  bool owns(const Attributes& inode) const { return isRoot() || identity_.uid == inode.uid; }
  bool isInGroup(uint32_t group) const { return isRoot() || credentials().isInGroup(group); }
  Status mayChange() const;  // EROFS
  // EACCES unless the mode and the ACL grant all of `wanted`: kMayRead and so on.
  Task<Status> may(const Found& found, uint8_t wanted);

  // ---- accounting, for `tfs top` and `tfs qos` ----
  // Waits for as long as the limits demand, and starts the event's clock.
  Task<Status> admit(client::CallEvent& event);
  void count(client::CallEvent& event);

 private:
  Credentials credentials() const { return {identity_.uid, identity_.gid, identity_.groups}; }

  Session& session_;
  Identity identity_;
  const uint32_t umask_;
  const LoopPtr loop_;
  client::CallerPtr caller_;
};

}  // namespace trainfs::library
