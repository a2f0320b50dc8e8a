// The control of a mount: ioctl(2) on its root.
#include <linux/capability.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <fstream>

#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/kernel/thread_progress.h"
#include "fuse_client/restart/restart_reply.h"

namespace trainfs::client {

namespace {

void replyText(fuse_req_t req, const std::string& text) {
  ControlText answer{};
  text.copy(answer.text, sizeof answer.text - 1);
  fuse_reply_ioctl(req, 0, &answer, sizeof answer);
}

bool isRootOfMount(fuse_req_t req, fuse_ino_t node) {
  return inodeOf(req, node) == mountOf(req).client().inodes().root();
}

// False also for a thread outside the client's PID namespace.
bool hasAdminCapability(int thread) {
  return ((capabilitiesOf(thread).value_or(0) >> CAP_SYS_ADMIN) & 1) != 0;
}

// Root in a container that has only a directory of the mount must not pause its other users.
void restartClient(fuse_req_t req, fuse_ino_t node, const void* in) {
  constexpr std::chrono::milliseconds kTimeoutMax = std::chrono::hours(1);
  auto request = Request::begin(req);
  auto& mount = request->mount();
  if (request->identity().uid != 0 ||
      (!isRootOfMount(req, node) && !hasAdminCapability(request->caller())))
    return request->error(EPERM);
  std::string whyNot = mount.kernelFeatures().whyNoRestart;
  if (!mount.records().file().isComplete()) whyNot = "its records have exceeded their limit";
  if (!whyNot.empty()) {
    const auto reply = restartReply(RestartOutcome::kUnsupported, whyNot);
    return request->ioctlDone(std::as_bytes(std::span(&reply, 1)));
  }
  RestartCall call;
  std::memcpy(&call, in, sizeof call);
  mount.restart()(request, std::min(std::chrono::milliseconds(call.timeoutMilliseconds), kTimeoutMax));
}

}  // namespace

void controlMount(fuse_req_t req, fuse_ino_t node, unsigned command, const void* in, size_t inBytes,
                  size_t outBytes) {
  auto& control = mountOf(req).control();
  if (command == kRestartClient && inBytes == sizeof(RestartCall) && outBytes == inBytes) {
    restartClient(req, node, in);
  } else if (!isRootOfMount(req, node) || outBytes != sizeof(ControlText)) {
    fuse_reply_err(req, ENOTTY);
  } else if (command == kGetOptions) {
    replyText(req, control.options(fuse_req_ctx(req)->uid == 0));
  } else if (command == kChangeOptions && inBytes == sizeof(ControlText)) {
    if (fuse_req_ctx(req)->uid != 0) {
      fuse_reply_err(req, EPERM);
      return;
    }
    auto* text = static_cast<const ControlText*>(in)->text;
    replyText(req, control.change(std::string(text, strnlen(text, sizeof(ControlText)))));
  } else {
    fuse_reply_err(req, ENOTTY);
  }
}

}  // namespace trainfs::client
