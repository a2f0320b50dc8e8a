// A continuation that a reply and a timeout race for. Any thread.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

namespace trainfs::client {

// Runs `function` at the first call of any copy.
inline std::function<void()> onlyOnce(std::function<void()> function) {
  struct State {
    std::atomic_flag called;
    std::function<void()> function;
  };
  auto state = std::make_shared<State>();
  state->function = std::move(function);
  return [state] {
    if (!state->called.test_and_set()) std::exchange(state->function, nullptr)();
  };
}

}  // namespace trainfs::client
