// The mount options bg, fg and retry=, with the meanings of nfs(5). The helper handles them, and
// the client never sees them. Pure.
#pragma once

#include <chrono>
#include <optional>
#include <string>

namespace trainfs::mounting {

struct RetryOptions {
  static constexpr std::chrono::minutes kRetryMax{1'000'000};

  std::optional<bool> background;  // bg or fg
  std::optional<std::chrono::seconds> retry;
  bool isRemount = false;

  bool isGiven() const { return background.has_value() || retry.has_value(); }
  std::chrono::seconds retryTime() const;
};

// Moves these options from `list`, which is as after -o, to `options`. Returns what is wrong, or an
// empty string.
std::string takeRetryOptions(std::string& list, RetryOptions& options);

}  // namespace trainfs::mounting
