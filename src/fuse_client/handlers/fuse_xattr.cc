// FUSE handlers for extended attributes.
#include <sys/xattr.h>

#include "client/cache/layout_view.h"
#include "client/ops/attribute_ops.h"
#include "client/ops/key_access.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/handlers/mount_attributes.h"
#include "mounting/unmount_attributes.h"
#include "trainfs/protocol/ioctls.h"

namespace trainfs::client {

namespace {

// A release recalls the file, but a restore does not. So only "no" is certain.
bool mayBeReleased(Client& client, InodeId id) {
  const auto inode = client.inodes().obtain(id);
  return LayoutView(*inode).mayBeReleased(client.coherence());
}

void getxattr(fuse_req_t req, fuse_ino_t id, const char* name, size_t size) {
  if (std::string_view(name) == "system.trainfs.maybe_released") {
    const auto request = Request::begin(req);
    return request->xattr(mayBeReleased(request->client(), inodeOf(req, id)) ? "1" : "0", size);
  }
  if (std::string_view(name).starts_with(mounting::kUnmountAttributes))
    return mountOf(req).unmountRequests().answer(Request::begin(req), inodeOf(req, id), name, size);
  if (std::string_view(name).starts_with(kMountAttributes))
    return mountAttribute(Request::begin(req), name, size);
  if (auto valid = ops::checkXattrName(name); !valid) {
    fuse_reply_err(req, valid.error().code());
    return;
  }
  auto request = Request::begin(req);
  auto get = [request, inode = inodeOf(req, id), name = std::string(name), size](Status allowed) {
    if (!allowed) return request->error(allowed.error().code());
    ops::getXattr(request, inode, name, [request, size](Result<std::string> value) {
      if (!value) return request->error(value.error().code());
      request->xattr(*value, size);
    });
  };
  if (!ops::actsAsOtherUser(*request) || !std::string_view(name).starts_with("user."))
    return get(Done{});
  ops::checkKeyAccess(request, inodeOf(req, id), kMayRead, std::move(get));
}

void listxattr(fuse_req_t req, fuse_ino_t id, size_t size) {
  auto request = Request::begin(req);
  auto reply = [size](Request& self, const std::vector<std::string>& names) {
    std::string list;
    for (auto& name : names) list.append(name).push_back('\0');
    self.xattr(list, size);
  };
  ops::listXattrs(request, inodeOf(req, id), request->replyWith(reply));
}

void setxattr(fuse_req_t req, fuse_ino_t id, const char* name, const char* value, size_t size,
              int flags) {
  auto request = Request::begin(req);
  if (std::string_view(name) == kAllowChangesXattr)
    return request->error(allowTreeChanges(*request, inodeOf(req, id), {value, size}));
  if (std::string_view(name) == kAllowTrashChangesXattr)
    return request->error(allowTrashChanges(*request, inodeOf(req, id), {value, size}));
  if (auto valid = ops::checkXattrName(name); !valid) return request->error(valid.error().code());
  SetXattrOp op{.inode = inodeOf(req, id),
                .name = name,
                .value = std::string(value, size),
                .create = (flags & XATTR_CREATE) != 0,
                .replace = (flags & XATTR_REPLACE) != 0};
  ops::setXattr(request, std::move(op), request->replyWithStatus());
}

void removexattr(fuse_req_t req, fuse_ino_t id, const char* name) {
  auto request = Request::begin(req);
  if (auto valid = ops::checkXattrName(name); !valid) return request->error(valid.error().code());
  ops::removeXattr(request, {.inode = inodeOf(req, id), .name = name}, request->replyWithStatus());
}

}  // namespace

void addXattrOps(fuse_lowlevel_ops& ops) {
  ops.getxattr = getxattr;
  ops.listxattr = listxattr;
  ops.setxattr = setxattr;
  ops.removexattr = removexattr;
}

}  // namespace trainfs::client
