#include "oss/data/worker_group.h"

#include <fcntl.h>

#include <memory>
#include <utility>

#include "oss/data/data_worker.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::oss {

namespace {

// The store's descriptor closes when its object is destroyed, and its number can then mean another
// file. So a range that another thread sends needs a descriptor of its own.
bool duplicateCachedFiles(Reply& reply) {
  struct OwnFile {
    int number = -1;
    Descriptor owner;
  };
  for (auto& part : reply.payload) {
    auto* cached = std::get_if<CachedRange>(&part);
    if (cached == nullptr) continue;
    const auto file = std::make_shared<OwnFile>();
    file->number = fcntl(*cached->file, F_DUPFD_CLOEXEC, 0);
    if (file->number < 0) return false;
    file->owner = Descriptor(file->number);
    cached->file = {file, &file->number};
  }
  return true;
}

Task<> executeForwarded(DataWorker& owner, Request& request, Reply& reply,
                        ForeignCall<bool>::Done done) {
  // The request may have waited long for a busy owner.
  if (const BulkStatus status = owner.mayStart(request); status != BulkStatus::kOk)
    reply = refuse(request.header, status);
  else
    reply = co_await owner.executeOwn(request);
  if (!duplicateCachedFiles(reply)) {
    reply.payload.clear();
    for (BulkExtent& extent : request.extents) extent.flags |= kExtentVerify;  // asks for a copy
    reply = co_await owner.executeOwn(request);
  }
  done(true);
}

}  // namespace

void WorkerGroup::join(DataWorker& worker) {
  Member& member = members_.at(worker.number());
  const MutexLock lock(member.mutex);
  member.worker = &worker;
}

void WorkerGroup::leave(DataWorker& worker) {
  Member& member = members_.at(worker.number());
  const MutexLock lock(member.mutex);
  member.worker = nullptr;
}

bool WorkerGroup::post(uint32_t number, std::function<void(DataWorker&)> call) {
  Member& member = members_.at(number);
  const MutexLock lock(member.mutex);
  DataWorker* worker = member.worker;
  if (worker == nullptr) return false;
  worker->reactor().post([worker, call = std::move(call)] { call(*worker); });
  return true;
}

Task<Reply> WorkerGroup::forward(Reactor& receiver, uint32_t owner, Request& request) {
  using Call = ForeignCall<bool>;
  Reply reply;
  const bool executed = co_await Call(receiver, [&](const Call::Done& done) {
    const bool posted = post(owner, [&request, &reply, done](DataWorker& worker) {
      worker.start(executeForwarded(worker, request, reply, done));
    });
    if (!posted) done(false);
  });
  if (!executed) co_return refuse(request.header, BulkStatus::kRetry);
  co_return reply;
}

}  // namespace trainfs::oss
