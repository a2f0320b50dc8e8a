#include "fuse_client/kernel/name_invalidator.h"

#define FUSE_USE_VERSION 318
#include <fuse_lowlevel.h>

#include <algorithm>
#include <utility>

namespace trainfs::client {

namespace {
// For an operation of this client that is under way in the directory: it changes names there, and
// most often is answered by itself; or it only reads, and waits for nobody.
constexpr std::chrono::milliseconds kPatience{5}, kPatienceForReaders{1000};
}  // namespace

NameInvalidator::~NameInvalidator() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  for (auto& worker : workers_) worker.thread.join();
}

bool NameInvalidator::forget(fuse_session* session, std::vector<StaleName> names) {
  std::unique_lock lock(mutex_);
  session_ = session;
  names_ = std::move(names);
  bool all = true;
  while (!names_.empty()) {
    auto& worker = begin();
    while (!changed_.wait_for(lock, kPatience, [&] { return !worker.busy; }))
      if (isStuck(worker)) break;
    if (!worker.busy) continue;
    worker.givenUp = true;
    all = false;
    if (workers_.size() == kThreadsMax) names_.clear();
    std::erase_if(names_, [&](auto& name) { return name.directory == worker.directory; });
  }
  return all;
}

// mutex_ held.
NameInvalidator::Worker& NameInvalidator::begin() {
  auto idle = std::ranges::find(workers_, false, &Worker::busy);
  auto& worker = idle == workers_.end() ? workers_.emplace_back() : *idle;
  worker.busy = true;
  worker.givenUp = false;
  worker.directory = names_.back().directory;
  worker.begunAt = Clock::now();
  if (!worker.thread.joinable()) worker.thread = std::thread([&] { run(worker); });
  changed_.notify_all();
  return worker;
}

bool NameInvalidator::isStuck(const Worker& worker) const {
  auto patience = inodes_.names().isChanging(worker.directory) ? kPatience : kPatienceForReaders;
  return Clock::now() - worker.begunAt >= patience;
}

void NameInvalidator::settle() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [&] { return std::ranges::none_of(workers_, &Worker::busy); });
}

void NameInvalidator::run(Worker& worker) {
  std::unique_lock lock(mutex_);
  for (;;) {
    changed_.wait(lock, [&] { return stopping_ || worker.busy; });
    if (stopping_) return;
    while (!worker.givenUp && !names_.empty()) {
      auto name = std::move(names_.back());
      names_.pop_back();
      worker.directory = name.directory;
      worker.begunAt = Clock::now();
      auto* session = session_;
      lock.unlock();
      forget(session, name);
      lock.lock();
    }
    worker.busy = false;
    changed_.notify_all();
  }
}

void NameInvalidator::forget(fuse_session* session, const StaleName& name) {
  auto forget =
      name.toBeChecked ? fuse_lowlevel_notify_expire_entry : fuse_lowlevel_notify_inval_entry;
  forget(session, inodes_.nodeOf(name.directory), name.name.data(), name.name.size());
}

}  // namespace trainfs::client
