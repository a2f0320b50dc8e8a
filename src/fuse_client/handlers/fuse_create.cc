// FUSE handlers that make files and open them at once.
#include "client/ops/open_file.h"
#include "fuse_client/handlers/fuse_handle.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

namespace {

Answer<ops::CreatedFile> replyWithFile(const RequestPtr& request, const fuse_file_info& info) {
  return [request, info](Result<ops::CreatedFile> created) {
    if (!created) return request->error(created.error().code());
    giveHandle(request, std::move(created->handle), info, &created->entry);
  };
}

// If another client has just created the file, the reply is ESTALE. The kernel then looks the name
// up again and opens the file, with its own permission checks.
void create(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode,
            fuse_file_info* file) {
  auto request = Request::begin(req);
  ops::create(request, inodeOf(req, parent), name, mode, file->flags,
              replyWithFile(request, *file));
}

void tmpfile(fuse_req_t req, fuse_ino_t parent, mode_t mode, fuse_file_info* file) {
  auto request = Request::begin(req);
  ops::createUnnamed(request, inodeOf(req, parent), mode, file->flags,
                     replyWithFile(request, *file));
}

}  // namespace

void addCreateOps(fuse_lowlevel_ops& ops) {
  ops.create = create;
  ops.tmpfile = tmpfile;
}

}  // namespace trainfs::client
