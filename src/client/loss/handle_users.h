// The processes that have opened a file handle or written through it. Any other process that closes
// it has only inherited the descriptor. Thread-safe.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace trainfs::client {

class HandleUsers {
 public:
  // A further writer replaces the one that has begun first.
  static constexpr size_t kWritersMax = 8;

  enum class Role : uint8_t {
    kOpener,
    kWriter,
    kMaybeWriter,  // there were too many
    kBystander,
    kUnknown,  // it may even be the opener
  };

  // 0 stands for an unknown process, here and below.
  explicit HandleUsers(int opener) : opener_(opener) {}

  void noteWriter(int process) {
    if (process == 0 || process == opener_ || isWriter(process)) return;
    if (writers_.at(added_++ % kWritersMax).exchange(process) != 0) isIncomplete_ = true;
  }

  Role roleOf(int process) const {
    if (process == 0) return Role::kUnknown;
    if (process == opener_) return Role::kOpener;
    if (isWriter(process)) return Role::kWriter;
    if (opener_ == 0) return Role::kUnknown;
    return isIncomplete_ ? Role::kMaybeWriter : Role::kBystander;
  }

  // The count of Losses that a close has returned to a process in that role. The inode's mutex
  // guards it.
  uint64_t& toldTo(Role role) { return told_.at(static_cast<size_t>(role)); }

 private:
  bool isWriter(int process) const {
    return std::ranges::any_of(writers_, [&](const auto& each) { return each == process; });
  }

  const int opener_;
  std::atomic<bool> isIncomplete_{false};
  std::atomic<size_t> added_{0};
  std::array<std::atomic<int>, kWritersMax> writers_{};
  std::array<uint64_t, static_cast<size_t>(Role::kUnknown) + 1> told_{};
};

}  // namespace trainfs::client
