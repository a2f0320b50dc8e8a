#include "tfs/cache/parallel_walk.h"

#include <dirent.h>

#include <cerrno>
#include <memory>
#include <string_view>

namespace trainfs::tfs {

ParallelWalk::~ParallelWalk() {
  cancel();
  for (auto& thread : threads_) thread.join();
}

void ParallelWalk::start(const std::vector<std::string>& paths, unsigned threads) {
  for (auto path = paths.rbegin(); path != paths.rend(); ++path)
    post([this, path = *path] { look(path, true, 0); });
  for (unsigned i = 0; i < threads; ++i) threads_.emplace_back([this] { serve(); });
}

void ParallelWalk::post(std::function<void()> task) {
  const std::lock_guard lock(mutex_);
  tasks_.push_back(std::move(task));
  ++unfinished_;
  work_.notify_one();
}

bool ParallelWalk::hasRoom() {
  const std::lock_guard lock(mutex_);
  return tasks_.size() < kTasksMax;
}

bool ParallelWalk::waitFor(std::chrono::milliseconds timeout) {
  std::unique_lock lock(mutex_);
  return ended_.wait_for(lock, timeout, [this] { return unfinished_ == 0; });
}

void ParallelWalk::serve() {
  std::unique_lock lock(mutex_);
  for (;;) {
    work_.wait(lock, [this] { return !tasks_.empty() || unfinished_ == 0; });
    if (tasks_.empty()) return;
    auto task = std::move(tasks_.back());
    tasks_.pop_back();
    lock.unlock();
    if (!cancelled_) task();
    task = nullptr;
    lock.lock();
    if (--unfinished_ != 0) continue;
    work_.notify_all();
    ended_.notify_all();
  }
}

void ParallelWalk::look(const std::string& path, bool given, unsigned nesting) {
  struct stat status{};
  if ((given ? stat(path.c_str(), &status) : lstat(path.c_str(), &status)) != 0) {
    if (given || errno != ENOENT) complain_(path, errno);
    return;
  }
  if (S_ISLNK(status.st_mode) && (stat(path.c_str(), &status) != 0 || !S_ISREG(status.st_mode)))
    return;
  if (status.st_dev != device_) return;
  if (S_ISREG(status.st_mode)) return visit_(path, status);
  if (!S_ISDIR(status.st_mode)) return;
  if (nesting < kNestingMax) return list(path, nesting);
  post([this, path] { list(path, 0); });
}

void ParallelWalk::list(const std::string& path, unsigned nesting) {
  const auto close = [](DIR* opened) { closedir(opened); };
  const std::unique_ptr<DIR, decltype(close)> directory(opendir(path.c_str()), close);
  if (!directory) return complain_(path, errno);
  const std::string prefix = path.ends_with('/') ? path : path + "/";
  while (!cancelled_) {
    errno = 0;
    const dirent* entry = readdir(directory.get());
    if (entry == nullptr) {
      if (errno != 0) complain_(path, errno);
      return;
    }
    const std::string_view name = entry->d_name;
    if (name == "." || name == "..") continue;
    std::string child = prefix + entry->d_name;
    if (hasRoom())
      post([this, child = std::move(child)] { look(child, false, 0); });
    else
      look(child, false, nesting + 1);
  }
}

}  // namespace trainfs::tfs
