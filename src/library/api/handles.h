// What the handles of the C interface are, and how its functions run an operation.
#pragma once

#include <atomic>
#include <cstring>
#include <memory>
#include <string>
#include <string_view>

#include "library/base/process.h"
#include "library/ops/files.h"
#include "library/ops/paths.h"
#include "trainfs.h"

namespace trainfs::library {

std::string& lastError();  // of this thread

// A file system, and this process's session with it. Thread-safe.
class Connection {
 public:
  explicit Connection(Options options) : options_(std::move(options)) {}

  // The first call must succeed before the connection is shared. A child process connects again.
  Result<SessionPtr> session();

 private:
  const Options options_;
  std::string uuid_;
  PerProcess<Session> session_;
};

// A user of a connection.
struct Actor {
  std::shared_ptr<Connection> connection;
  Identity identity;
  uint32_t umask = 0;
};

// The return value of a C function.
template <typename T>
int64_t returnCode(const Result<T>& result) {
  if (!result) return -result.error().code();
  if constexpr (std::is_integral_v<T>) return static_cast<int64_t>(*result);
  return 0;
}

// For functions that fill a buffer.
Result<size_t> copyOut(const Result<std::string>& value, void* buffer, size_t size);

// Runs make(call), which returns a Task<Result<T>>, on this thread.
template <typename T, typename Make>
Result<T> runCall(const Actor& actor, const Make& make) {
  const auto session = actor.connection->session();
  if (!session) return session.error();
  Call call(**session, actor.identity, actor.umask, std::make_shared<Loop>());
  const client::IdleGate::Use use(call.client().idleGate());
  if (use.mustWait()) {
    if (const auto woken = call.loop().run(call.wakeSessions()); !woken) return woken.error();
  }
  return call.loop().run(make(call));
}

template <typename T, typename Make>
Task<Result<T>> countedAndRetried(Call& call, const Make& make) {
  client::CallEvent event{.kind = client::CallEvent::Kind::kMetadata};
  if (const auto admitted = co_await call.admit(event); !admitted) co_return admitted.error();
  auto result = co_await retryStale<T>([&] { return make(call); });
  call.count(event);
  co_return result;
}

// The same for a metadata operation.
template <typename T, typename Make>
Result<T> runMetadataCall(const Actor& actor, const Make& make) {
  return runCall<T>(actor, [&](Call& call) { return countedAndRetried<T>(call, make); });
}

// The inode that a function acts on.
struct Subject {
  trainfs_volume* volume = nullptr;
  trainfs_file* file = nullptr;
  const char* path = nullptr;
  int flags = 0;
};
Task<Result<Found>> findSubject(Call& call, Subject subject);

}  // namespace trainfs::library

// NOLINTBEGIN(readability-identifier-naming): a C interface

struct trainfs_volume {
  trainfs::library::Actor actor() const { return {connection, identity, umask}; }

  const std::shared_ptr<trainfs::library::Connection> connection;
  const trainfs::client::Identity identity;
  std::atomic<uint32_t> umask;
};

struct trainfs_file {
  // A child process opens the file again.
  trainfs::Result<trainfs::library::FilePtr> opened();

  const trainfs::library::Actor actor;
  const trainfs::InodeId inode;
  const int flags;
  trainfs::library::PerProcess<trainfs::library::OpenedFile> ofProcess = {};
};

// NOLINTEND(readability-identifier-naming)

namespace trainfs::library {

template <typename T, typename Act, typename... Arguments>
Task<Result<T>> actOnSubject(Call& call, Subject subject, const Act& act,
                             const Arguments&... arguments) {
  const auto found = co_await findSubject(call, subject);
  if (!found) co_return found.error();
  co_return co_await act(call, *found, arguments...);
}

// Runs act(call, found, arguments...), which returns a Task<Result<T>>.
template <typename T, typename Act, typename... Arguments>
Result<T> runOn(Subject subject, const Act& act, const Arguments&... arguments) {
  if (subject.file == nullptr && (subject.volume == nullptr || subject.path == nullptr))
    return Errno(EFAULT);
  if ((subject.flags & ~TRAINFS_NOFOLLOW) != 0) return Errno(EINVAL);
  if (subject.file != nullptr) {
    if (const auto opened = subject.file->opened(); !opened) return opened.error();
  }
  return runMetadataCall<T>(
      subject.file != nullptr ? subject.file->actor : subject.volume->actor(),
      [&](Call& call) { return actOnSubject<T>(call, subject, act, arguments...); });
}

// The same for a C function that returns the task's text in a buffer.
template <typename... Arguments>
int readSubject(Subject subject, void* buffer, size_t size, const Arguments&... arguments) {
  return guarded(
      [&] { return returnCode(copyOut(runOn<std::string>(subject, arguments...), buffer, size)); });
}

// A task that is complete already.
template <typename T>
Task<Result<T>> ready(Result<T> result) {
  co_return result;
}

}  // namespace trainfs::library
