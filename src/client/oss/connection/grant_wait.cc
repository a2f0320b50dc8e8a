#include "client/oss/connection/grant_wait.h"

#include <algorithm>
#include <unordered_set>

namespace trainfs::client {

namespace {

bool grantSuffices(auth::Grant grant, const Request& request) {
  const uint8_t access = auth::accessOf(grant);
  if (request.modifiesObjects()) return (access & auth::kGrantWrite) != 0;
  if (request.op == BulkOp::kStat || request.op == BulkOp::kSync) return access != 0;
  return (access & auth::kGrantRead) != 0;
}

bool needsGrantFetch(const Request& request, const GrantTable& table) {
  if (request.grant != GrantStep::kUnchecked) return request.grant != GrantStep::kFetched;
  return !std::ranges::all_of(request.slices, [&](const Slice& slice) {
    return grantSuffices(table.find(slice.object.inode), request);
  });
}

}  // namespace

bool GrantWait::mustWait(GrantTable& table, RequestList& queue, bool anyUnanswered, uint32_t window,
                         const std::function<void()>& fetched) {
  Request* request = queue.first();
  if (!needsGrantFetch(*request, table)) return false;
  if (fetch_) return true;
  // Unanswered requests may be denied, too, and must be resent before those that were never sent.
  if (request->grant == GrantStep::kDenied && anyUnanswered) return true;
  std::unordered_set<InodeId> files;
  for (uint32_t left = window; request != nullptr && left > 0; request = request->next, --left) {
    if (request->isFence() || (!files.empty() && !needsGrantFetch(*request, table))) continue;
    request->grant = GrantStep::kFetching;
    for (const Slice& slice : request->slices) files.insert(slice.object.inode);
  }
  fetch_ = std::make_unique<GrantFetch>(table, files, fetched);
  return true;
}

bool GrantWait::finish(RequestList& queue) {
  if (!fetch_ || !fetch_->isDone()) return false;
  for (Request* request = queue.first(); request != nullptr; request = request->next) {
    if (request->grant != GrantStep::kFetching) continue;
    request->grant = GrantStep::kFetched;
    request->grantError = 0;
    for (const Slice& slice : request->slices)
      if (const int error = fetch_->errorOf(slice.object.inode); error != 0)
        request->grantError = error;
  }
  fetch_.reset();
  return true;
}

void GrantWait::requeueDenied(RequestList& queue, Request* request) {
  RequestList denied;
  while (!queue.empty() && queue.first()->grant == GrantStep::kDenied)
    denied.pushBack(queue.popFront());
  request->grant = GrantStep::kDenied;
  request->sent = false;
  denied.pushBack(request);
  queue.prepend(denied);
}

}  // namespace trainfs::client
