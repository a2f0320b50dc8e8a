// FUSE handler for statx(2), which the kernel asks for where stat(2) does not do: for the time of
// birth (Linux 6.6).
#include <sys/stat.h>

#include "client/client.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

namespace {

void statx(fuse_req_t req, fuse_ino_t id, int, int, fuse_file_info*) {
  auto request = Request::begin(req);
  auto& client = request->client();
  auto inode = client.inodes().obtain(inodeOf(req, id));
  client.files().attributesForStat(inode,
                                   request->replyToStat(inode, &Request::attributesWithBirth));
}

}  // namespace

void addStatxOps(fuse_lowlevel_ops& ops) {
  ops.statx = statx;
}

}  // namespace trainfs::client
