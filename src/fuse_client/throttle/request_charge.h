// To whom a request of the kernel is charged, and for what.
#pragma once

#include <cstdint>
#include <optional>

#include "client/activity/caller.h"
#include "client/base/statistics.h"

namespace trainfs::client {

struct RequestCharge {
  CallerPtr caller;  // null: it is not counted
  CallEvent event;
};

// Nothing for a release, which no process waits for.
constexpr std::optional<CallEvent::Kind> eventKindOf(RequestKind kind) {
  switch (kind) {
    case RequestKind::kRelease:
    case RequestKind::kReleasedir:
      return std::nullopt;
    case RequestKind::kRead:
      return CallEvent::Kind::kRead;
    case RequestKind::kWrite:
      return CallEvent::Kind::kWrite;
    case RequestKind::kFlush:
    case RequestKind::kFsync:
      return CallEvent::Kind::kSync;
    case RequestKind::kGetlk:
    case RequestKind::kSetlk:
    case RequestKind::kFlock:
    case RequestKind::kOther:
      return CallEvent::Kind::kOther;
    default:
      return CallEvent::Kind::kMetadata;
  }
}

}  // namespace trainfs::client
