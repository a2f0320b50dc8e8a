#include "client/oss/connection/grant_wait.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "trainfs/base/mutex.h"

namespace trainfs::client {

namespace {

auth::ObjectAccess grantWantedFor(const Request& request, const Slice& slice) {
  const bool writes = request.accessFor(slice) == auth::kGrantWrite;
  return {slice.object.inode, slice.object.generation,
          writes ? auth::kGrantWrite : auth::kGrantRead};
}

bool needsGrantFetch(const Request& request, const GrantTable& table) {
  if (request.grant != GrantStep::kUnchecked) return request.grant != GrantStep::kFetched;
  return !std::ranges::all_of(request.slices, [&](const Slice& slice) {
    const uint8_t anyOf = request.accessFor(slice);
    return (auth::accessOf(table.find(slice.object, anyOf)) & anyOf) != 0;
  });
}

}  // namespace

struct GrantWait::Fetch {
  Mutex mutex;
  size_t pending GUARDED_BY(mutex) = 0;
  std::map<auth::ObjectAccess, int> errors GUARDED_BY(mutex);  // of those that got no grant
  std::function<void()> done GUARDED_BY(mutex);
};

bool GrantWait::mustWait(GrantTable& table, RequestList& queue, bool anyUnanswered, uint32_t window,
                         const std::function<void()>& fetched) {
  Request* request = queue.first();
  if (!needsGrantFetch(*request, table)) return false;
  if (fetch_) return true;
  // Unanswered requests may be denied, too, and must be resent before those that were never sent.
  if (request->grant == GrantStep::kDenied && anyUnanswered) return true;
  std::set<auth::ObjectAccess> wanted;
  for (uint32_t left = window; request != nullptr && left > 0; request = request->next, --left) {
    if (request->isFence() || (!wanted.empty() && !needsGrantFetch(*request, table))) continue;
    request->grant = GrantStep::kFetching;
    for (const Slice& slice : request->slices) wanted.insert(grantWantedFor(*request, slice));
  }
  fetch_ = std::make_shared<Fetch>();
  {
    const MutexLock lock(fetch_->mutex);
    fetch_->pending = wanted.size();
    fetch_->done = fetched;
  }
  for (const auto& objects : wanted) {
    table.fetchObjects(objects, [fetch = fetch_, objects](Status status) {
      const MutexLock lock(fetch->mutex);
      if (!status) fetch->errors[objects] = status.error().code();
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
      if (const auto error = fetch->errors.find(grantWantedFor(*request, slice));
          error != fetch->errors.end())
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
  const bool isEqual =
      std::exchange(request->deniedGrants, request->sentGrants) == request->sentGrants;
  request->equalDenials = isEqual ? request->equalDenials + 1 : 0;
  denied.pushBack(request);
  queue.prepend(denied);
}

}  // namespace trainfs::client
