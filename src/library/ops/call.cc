#include "library/ops/call.h"

#include <unistd.h>

#include "client/activity/activity_meter.h"
#include "client/ops/attribute_ops.h"
#include "library/base/process.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::library {
namespace {

using client::CallEvent;

int ownProcessId() {
  thread_local int id = 0;
  thread_local uint64_t ofProcess = 0;
  if (id == 0 || ofProcess != processNumber()) {
    id = getpid();
    ofProcess = processNumber();
  }
  return id;
}

}  // namespace

Call::Call(Session& session, Identity identity, uint32_t umask, LoopPtr loop)
    : session_(session), identity_(std::move(identity)), umask_(umask), loop_(std::move(loop)) {
  const auto key = client().key().hasPermissionsChecked() ? client().key().get() : nullptr;
  if (key && key->user) {
    identity_ = {key->user->uid, key->user->gid, key->user->groups};
  } else if (key && key->rootSquash && isRoot()) {
    identity_ = {auth::kNobody, auth::kNobody, {}};
  }
  caller_ = client().activity().callers().find(ownProcessId(), identity_.uid, true);
}

client::CallPtr Call::context() const {
  return std::make_shared<client::CallContext>(client(), identity_, umask_);
}

Task<Status> Call::wakeSessions() {
  auto replied = reply<Done>();
  client().mds().wake();
  client().idleGate().whenOpen([callback = replied.callback()] { callback(Done{}); });
  co_return co_await replied;
}

Task<Result<Found>> Call::refresh(InodePtr inode) {
  Pin pin(client().inodes(), std::move(inode));
  auto replied = reply<client::Inodes::Taken>();
  client().files().attributes().getOrEstimate(pin.get(), replied.callback());
  const auto taken = co_await replied;
  if (!taken) co_return client::isGone(taken.errnoOrZero()) ? Errno(ESTALE) : taken.error();
  co_return Found{std::move(pin), taken->attributes};
}

Status Call::mayChange() const {
  if (session_.isReadOnly()) return Errno(EROFS);
  return Done{};
}

Task<Status> Call::may(const Found& found, uint8_t wanted) {
  const Attributes& inode = found.attributes;
  std::string acl;
  if ((inode.acls & kHasAccessAcl) != 0 && !owns(inode)) {
    auto value = co_await start<std::string>(client::ops::getXattr, found.id(),
                                             std::string(kAccessAclXattr));
    // The mode changes together with the ACL, so the one that is known is out of date too.
    if (value.errnoOrZero() == ENODATA || client::isGone(value.errnoOrZero()))
      co_return Errno(ESTALE);
    if (!value) co_return value.error();
    acl = *std::move(value);
  }
  if (!permits({inode.mode, inode.uid, inode.gid, acl}, credentials(), wanted))
    co_return Errno(EACCES);
  co_return Done{};
}

Task<Status> Call::admit(CallEvent& event) {
  event.begun = CallEvent::Clock::now();
  auto& limiter = client().activity().limiter();
  const bool transfers =
      event.kind == CallEvent::Kind::kRead || event.kind == CallEvent::Kind::kWrite;
  if (!limiter.hasRules() || (!transfers && event.kind != CallEvent::Kind::kMetadata))
    co_return Done{};
  const auto delay = limiter.charge(*caller_, transfers ? activity::kBytes : activity::kOperations,
                                    transfers ? event.bytes : 1, event.begun);
  if (delay.count() <= 0) co_return Done{};
  event.throttled = delay;
  auto replied = reply<Done>();
  client().alarms().after(delay, [callback = replied.callback()] { callback(Done{}); });
  co_return co_await replied;
}

void Call::count(CallEvent& event) {
  event.ended = CallEvent::Clock::now();
  client().activity().count(*caller_, event);
}

}  // namespace trainfs::library
