#include "client/oss/connection/grant_wait.h"

#include <algorithm>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include "trainfs/base/mutex.h"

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
    const auth::Grant grant = table.find(slice.object.inode);
    if ((slice.flags & kExtentSource) != 0) return (auth::accessOf(grant) & auth::kGrantRead) != 0;
    return grantSuffices(grant, request);
  });
}

}  // namespace

struct GrantWait::Fetch {
  Mutex mutex;
  size_t pending GUARDED_BY(mutex) = 0;
  std::unordered_map<InodeId, int> errors GUARDED_BY(mutex);  // of the files that got no grant
  std::function<void()> done GUARDED_BY(mutex);
};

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
  fetch_ = std::make_shared<Fetch>();
  {
    const MutexLock lock(fetch_->mutex);
    fetch_->pending = files.size();
    fetch_->done = fetched;
  }
  for (const InodeId file : files) {
    table.fetch(file, [fetch = fetch_, file](Status status) {
      const MutexLock lock(fetch->mutex);
      if (!status) fetch->errors[file] = status.error().code();
      if (--fetch->pending == 0 && fetch->done) fetch->done();
    });
  }
  return true;
}

bool GrantWait::finish(RequestList& queue) {
  const auto fetch = fetch_;
  if (!fetch) return false;
  const MutexLock lock(fetch->mutex);
  if (fetch->pending != 0) return false;
  for (Request* request = queue.first(); request != nullptr; request = request->next) {
    if (request->grant != GrantStep::kFetching) continue;
    request->grant = GrantStep::kFetched;
    request->grantError = 0;
    for (const Slice& slice : request->slices)
      if (const auto error = fetch->errors.find(slice.object.inode); error != fetch->errors.end())
        request->grantError = error->second;
  }
  fetch_.reset();
  return true;
}

void GrantWait::cancel() {
  const auto fetch = std::exchange(fetch_, nullptr);
  if (!fetch) return;
  const MutexLock lock(fetch->mutex);
  fetch->done = nullptr;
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
