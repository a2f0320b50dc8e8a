#include "client/ops/call_context.h"

#include <utility>

namespace trainfs::client {

CallContext::CallContext(Client& client, Identity identity, uint32_t umask)
    : client_(client), identity_(std::move(identity)), umask_(umask) {}

uint64_t CallContext::removalNumber(bool removes) const {
  return client_.removalNumbers().numberOf({processId(), identity_.uid}, BootClock::now(), removes);
}

void CallContext::giveUp() {
  std::function<void()> hook;
  {
    std::lock_guard lock(mutex_);
    givenUp_ = true;
    hook.swap(giveUpHook_);
  }
  if (hook) hook();
}

bool CallContext::hasGivenUp() const {
  std::lock_guard lock(mutex_);
  return givenUp_;
}

bool CallContext::onGiveUp(std::function<void()> hook) {
  std::lock_guard lock(mutex_);
  if (givenUp_) return false;
  giveUpHook_ = std::move(hook);
  return true;
}

}  // namespace trainfs::client
