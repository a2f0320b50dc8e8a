// FUSE handlers for the requests of `tfs du`.
#include <cstring>
#include <span>

#include "client/ops/totals_ops.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "trainfs/protocol/ioctls.h"

namespace trainfs::client {

void getDirectoryTotals(fuse_req_t req, fuse_ino_t node, const void* in) {
  const auto request = Request::begin(req);
  TotalsCall call;
  std::memcpy(&call, in, sizeof call);
  const auto reply = [request](const Result<TotalsReport>& report) {
    if (!report) return request->error(report.error().code());
    const TotalsCall result{.isCurrent = report->isCurrent ? 1U : 0U, .totals = report->totals};
    request->ioctlDone(std::as_bytes(std::span(&result, 1)));
  };
  ops::getTotals(request, inodeOf(req, node), call.waits != 0, reply);
}

void checkCountedHere(fuse_req_t req, fuse_ino_t node, const void* in) {
  const auto request = Request::begin(req);
  InodeId file;
  std::memcpy(&file.value, in, sizeof file.value);
  ops::isCountedIn(request, inodeOf(req, node), file, [request](const Result<bool>& isCounted) {
    if (!isCounted) return request->error(isCounted.error().code());
    const uint64_t result = *isCounted ? 1 : 0;
    request->ioctlDone(std::as_bytes(std::span(&result, 1)));
  });
}

}  // namespace trainfs::client
