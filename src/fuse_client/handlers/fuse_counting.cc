#include "fuse_client/handlers/fuse_counting.h"

#include <fcntl.h>

#include <optional>
#include <tuple>

#include "client/activity/activity_meter.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/kernel/receive_loop.h"
#include "fuse_client/throttle/saved_arguments.h"

namespace trainfs::client {

namespace {

thread_local Beginning beginning;
thread_local RequestCharge* currentCharge = nullptr;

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

template <typename First, typename... Rest>
fuse_ino_t firstNode(First first, Rest... rest) {
  if constexpr (std::is_same_v<First, fuse_ino_t>)
    return first;
  else
    return firstNode(rest...);
}

void describeTransfer(CallEvent& event, fuse_ino_t, size_t size, off_t offset,
                      const fuse_file_info* file) {
  event.offsetBytes = offset;
  event.bytes = size;
  event.isDirect = (file->flags & O_DIRECT) != 0;
  event.fillsPageCache = file->lock_owner == 0;
}

// Write-back of a mapping is not delayed: memory reclaim may be waiting for it.
void describeTransfer(CallEvent& event, fuse_ino_t, const char*, size_t size, off_t offset,
                      const fuse_file_info* file) {
  event.offsetBytes = offset;
  event.bytes = file->writepage != 0 ? 0 : size;
}

// A table of plain functions has no room for the function behind: one class for each.
template <RequestKind kKind, typename... Arguments>
struct Counted {
  static inline void (*handler)(fuse_req_t, Arguments...) = nullptr;
  static constexpr auto kEvent = eventKindOf(kKind);
  static constexpr bool kTransfers = kKind == RequestKind::kRead || kKind == RequestKind::kWrite;
  static constexpr bool kIsLimited = kTransfers || kEvent == CallEvent::Kind::kMetadata;

  static void run(fuse_req_t request, Arguments... arguments) {
    RequestCharge charge;
    if constexpr (kEvent.has_value()) {
      auto& meter = mountOf(request).client().activity();
      const fuse_ctx& context = *fuse_req_ctx(request);
      const bool hasRules = meter.limiter().hasRules();
      charge.caller = meter.callers().find(context.pid, context.uid, kTransfers || hasRules);
      charge.event.kind = *kEvent;
      if constexpr (kTransfers) describeTransfer(charge.event, arguments...);
      if constexpr (kTransfers || kEvent == CallEvent::Kind::kSync || kKind == RequestKind::kOpen)
        charge.event.file = inodeOf(request, firstNode(arguments...));
      if constexpr (kIsLimited)
        if (hasRules && holdBack(charge, request, arguments...)) return;
    }
    start(charge, request, arguments...);
  }

  static void start(RequestCharge& charge, fuse_req_t request, Arguments... arguments) {
    beginning = {kKind, firstNode(arguments...)};
    currentCharge = &charge;
    handler(request, arguments...);
    Request::handlerReturned();
    currentCharge = nullptr;
    beginning = {};
  }

  // True: the throttle starts it later.
  static bool holdBack(const RequestCharge& charge, fuse_req_t request, Arguments... arguments) {
    const uint64_t amount = kTransfers ? charge.event.bytes : 1;
    if (amount == 0) return false;
    FuseMount& mount = mountOf(request);
    const auto now = Throttle::Clock::now();
    const auto delay = mount.client().activity().limiter().charge(
        *charge.caller, kTransfers ? activity::kBytes : activity::kOperations, amount, now);
    // The value of an attribute is not saved. Its charge delays the next request instead.
    if (delay.count() <= 0 || kKind == RequestKind::kSetxattr) return false;
    const auto place = placeToWait(request);
    constexpr bool kHasData = kKind == RequestKind::kWrite;
    return place && mount.throttle().hold(now + delay, charge.caller->thread, [&] {
      return [=, place = place, charge = RequestCharge(charge),
              number = ReceiveLoop::currentRequest(),
              buffer = kHasData && !fuse_req_is_uring(request) ? ReceiveLoop::keep() : nullptr,
              saved = std::tuple(SavedArgument<Arguments>(arguments, kHasData)...)]() mutable {
        charge.event.throttled = Throttle::Clock::now() - now;
        ReceiveLoop::runHandler(number, std::move(buffer), [&] {
          std::apply([&](auto&... each) { start(charge, request, each.get()...); }, saved);
        });
      };
    });
  }
};

template <RequestKind kKind, typename... Arguments>
void wrap(void (*&slot)(fuse_req_t, Arguments...)) {
  using Wrapper = Counted<kKind, Arguments...>;
  if (slot == nullptr || slot == &Wrapper::run) return;
  Wrapper::handler = slot;
  slot = &Wrapper::run;
}

}  // namespace

std::shared_ptr<void> placeToWait(fuse_req_t request) {
  thread_local const auto ofThisRing = std::make_shared<int>();
  const bool isFull =
      fuse_req_is_uring(request) &&
      ofThisRing.use_count() > mountOf(request).kernelFeatures().uringQueueDepth / 16;
  return isFull ? nullptr : ofThisRing;
}

Beginning requestBeginning() {
  return beginning;
}

void countRequestAs(RequestKind kind) {
  beginning.kind = kind;
}

RequestCharge takeRequestCharge() {
  return currentCharge != nullptr ? std::move(*currentCharge) : RequestCharge{};
}

void countRequests(fuse_lowlevel_ops& ops) {
  using enum RequestKind;
  wrap<kLookup>(ops.lookup);
  wrap<kGetattr>(ops.getattr);
  wrap<kSetattr>(ops.setattr);
  wrap<kReadlink>(ops.readlink);
  wrap<kMknod>(ops.mknod);
  wrap<kMkdir>(ops.mkdir);
  wrap<kSymlink>(ops.symlink);
  wrap<kLink>(ops.link);
  wrap<kUnlink>(ops.unlink);
  wrap<kRmdir>(ops.rmdir);
  wrap<kRename>(ops.rename);
  wrap<kCreate>(ops.create);
  wrap<kCreate>(ops.tmpfile);
  wrap<kOpen>(ops.open);
  wrap<kRelease>(ops.release);
  wrap<kFlush>(ops.flush);
  wrap<kFsync>(ops.fsync);
  wrap<kRead>(ops.read);
  wrap<kWrite>(ops.write);
  wrap<kFallocate>(ops.fallocate);
  wrap<kOpendir>(ops.opendir);
  wrap<kReaddir>(ops.readdir);
  wrap<kReaddirplus>(ops.readdirplus);
  wrap<kReleasedir>(ops.releasedir);
  wrap<kGetxattr>(ops.getxattr);
  wrap<kSetxattr>(ops.setxattr);
  wrap<kListxattr>(ops.listxattr);
  wrap<kRemovexattr>(ops.removexattr);
  wrap<kStatfs>(ops.statfs);
  wrap<kGetlk>(ops.getlk);
  wrap<kSetlk>(ops.setlk);
  wrap<kFlock>(ops.flock);
  wrap<kOther>(ops.fsyncdir);
  wrap<kOther>(ops.ioctl);
  wrap<kOther>(ops.lseek);
  wrap<kGetattr>(ops.statx);
}

}  // namespace trainfs::client
