#include "tree/bucket_tasks.h"

#include <fcntl.h>
#include <sys/xattr.h>

#include <algorithm>
#include <thread>
#include <utility>

#include "base/descriptor_limit.h"
#include "trainfs/protocol/ioctls.h"
#include "tree/layout_xattr.h"

namespace trainfs::tfs {
namespace {

using rpc::bucket::TaskKind;

constexpr const char* kReleasedHintXattr = "system.trainfs.maybe_released";
constexpr size_t kBucketTaskThreads = 16, kBucketTasksMax = 1024;
constexpr std::chrono::milliseconds kBucketTaskWait{200}, kBucketRetryPause{50};
// A writer's close reaches the MDS a moment after it has returned.
constexpr std::chrono::seconds kBucketBusyTimeout{1};
constexpr std::chrono::seconds kBucketWarningInterval{30};
constexpr std::chrono::seconds kAgentRestartTimeout{30};
// Only an agent knows whether it may export a file. This is for all files together.
constexpr std::chrono::seconds kExportRefusalTimeout{5};

BucketReply submitBucketTask(const BucketChannel& channel, TaskKind kind, uint64_t task,
                             std::chrono::milliseconds wait) {
  return channel([&](rpc::bucket::Request::Builder request) {
    auto submit = request.initSubmit();
    submit.setKind(kind);
    submit.setTask(task);
    submit.setWaitMilliseconds(wait.count());
  });
}

BucketReply askBucketState(const BucketChannel& channel) {
  return channel([](rpc::bucket::Request::Builder request) { request.setState(); });
}

Failure bucketTaskFailure(const BucketReply& reply) {
  return {reply.error(), reply.errorText()};
}

// Empty unless the bucket has the file's data.
std::string cleanObjectOf(rpc::bucket::File::Reader file) {
  const auto origin = file.getOrigin();
  if (file.getDirty() || origin.getEtag().size() == 0) return {};
  std::string text;
  for (const auto part :
       {origin.getBucket(), origin.getKey(), origin.getVersion(), origin.getEtag()})
    text.append(part.cStr(), part.size() + 1);
  return text;
}

// Other clients and the agents can undo a task before its caller hears of its end.
Failure checkBucketTask(const BucketReply& state, TaskKind kind) {
  if (state.error() != 0) return bucketTaskFailure(state);
  const auto file = state.get().getFile();
  if (kind == TaskKind::RESTORE && file.getReleased())
    return {EAGAIN, "it was restored, but has been released again; see 'tfs df'"};
  if (kind == TaskKind::RELEASE && !file.getReleased() && file.getSizeBytes() != 0)
    return {EBUSY, "it was released, but another program has read or written it since"};
  if (kind == TaskKind::EXPORT && cleanObjectOf(file).empty())
    return {EBUSY, "it has changed during the export; run the command again"};
  return {};
}

}  // namespace

BucketReply callBucket(int file, const FillBucketRequest& fill) {
  const std::string request = encodeBucketRequest(fill);
  client::BucketCall call;
  if (request.size() > call.message.size()) return BucketReply(E2BIG);
  call.messageBytes = request.copy(call.message.data(), request.size());
  while (ioctl(file, client::kBucketCall, &call) != 0) {
    // ENOBUFS: too many calls of this mount wait for buckets.
    if (errno != EINTR && errno != ENOBUFS) return BucketReply(errno);
    std::this_thread::sleep_for(kBucketRetryPause);
  }
  const size_t bytes = std::min<size_t>(call.messageBytes, call.message.size());
  return BucketReply(static_cast<int>(call.error), {call.message.data(), bytes});
}

BucketChannel bucketChannelOf(Descriptor file) {
  return [file = std::make_shared<Descriptor>(std::move(file))](const FillBucketRequest& fill) {
    return callBucket(**file, fill);
  };
}

Descriptor openForBucketCall(const std::string& path) {
  return Descriptor(open(path.c_str(), O_RDONLY | O_DIRECT | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
}

bool isReleasedFile(const std::string& path) {
  // The mount often knows this. The layout always costs a request to the MDS.
  if (char cached = 0; getxattr(path.c_str(), kReleasedHintXattr, &cached, 1) == 1 && cached == '0')
    return false;
  const auto layout = readLayout(path);
  return layout && layout->released;
}

Failure requestRestore(const std::string& path) {
  Descriptor file = openForBucketCall(path);
  if (!file) return {};
  const auto reply = submitBucketTask(bucketChannelOf(std::move(file)), TaskKind::RESTORE, 0, {});
  return reply.error() == ENXIO ? bucketTaskFailure(reply) : Failure();
}

struct BucketTasks::Task {
  Outcome outcome;
  BucketChannel channel;
  uint64_t id = 0, doneBytes = 0;
  Clock::time_point busySince = {};
  std::optional<std::string> objectBefore = {};  // of an export
};

BucketTasks::BucketTasks(Options options)
    : options_(std::move(options)),
      tasksMax_(std::clamp<size_t>(raiseDescriptorLimit() / 2, 1, kBucketTasksMax)),
      pool_(kBucketTaskThreads) {}

// New tasks go to the null lane, so the agents get them before a thread waits for another task.
void BucketTasks::add(std::string path, uint64_t sizeBytes, BucketChannel channel) {
  waitUntilFewerThan(tasksMax_);
  if (stopped_) return;
  ++unfinished_;
  const auto task = std::make_shared<Task>(Task{{std::move(path), sizeBytes}, std::move(channel)});
  pool_.post(nullptr, [this, task] { step(task); });
}

void BucketTasks::finish() {
  waitUntilFewerThan(1);
}

void BucketTasks::waitUntilFewerThan(size_t limit) {
  do {
    std::vector<Outcome> outcomes;
    std::string reason;
    {
      MutexLock lock(mutex_);
      if (ended_.empty() && unfinished_ >= limit) changed_.wait_for(lock, kBucketTaskWait);
      outcomes.swap(ended_);
      reason.swap(reason_);
    }
    for (const Outcome& outcome : outcomes) {
      if (stopped_) return;
      --unfinished_;
      const int code = outcome.error.code;
      stopped_ = code == ENXIO || code == ENOSPC || code == ENOTCONN || code == ECONNABORTED;
      options_.ended(outcome);
    }
    const auto now = Clock::now();
    if (!reason.empty() && reason != shownReason_ && now >= nextWarning_) {
      nextWarning_ = now + kBucketWarningInterval;
      shownReason_ = reason;
      options_.warn("waiting: " + reason);
    }
    if (options_.idle && now >= nextIdle_) {
      nextIdle_ = now + kBucketTaskWait;
      options_.idle();
    }
  } while (unfinished_ >= limit && !stopped_);
}

void BucketTasks::step(const std::shared_ptr<Task>& task) {
  if (stopped_) return;
  try {
    if (!advance(*task)) return pool_.post(this, [this, task] { step(task); });
  } catch (const kj::Exception&) {
    task->outcome.error = {EPROTO, "malformed reply from the MDS"};
  }
  partialBytes_ -= task->doneBytes;
  task->channel = nullptr;
  const MutexLock lock(mutex_);
  ended_.push_back(std::move(task->outcome));
  changed_.notify_one();
}

// True once the task has its outcome.
bool BucketTasks::advance(Task& task) {
  if (options_.kind == TaskKind::EXPORT && options_.waits && !task.objectBefore)
    task.objectBefore = cleanObjectOf(askBucketState(task.channel).get().getFile());
  const auto wait = task.id == 0 ? std::chrono::milliseconds() : kBucketTaskWait;
  const BucketReply reply = submitBucketTask(task.channel, options_.kind, task.id, wait);
  task.id = reply.get().getTask();
  task.outcome.wasNeeded |= task.id != 0;
  switch (reply.error()) {
    case 0:
      if (task.outcome.wasNeeded) check(task);
      return true;
    case ENXIO:
      if (Clock::now() >= agentsExpectedUntil_.load()) break;
      noteWaiting(reply.errorText());
      return false;
    case EINPROGRESS: {
      agentsExpectedUntil_ = Clock::now() + kAgentRestartTimeout;
      const uint64_t bytes = std::min(reply.get().getProgress().getBytes(), task.outcome.sizeBytes);
      partialBytes_ += bytes - std::exchange(task.doneBytes, bytes);
      noteWaiting(reply.get().getMessage().cStr());
      const bool mayBeRefused = options_.kind == TaskKind::EXPORT &&
                                reply.get().getProgress().getBytes() == 0 &&
                                Clock::now() < startedAt_ + kExportRefusalTimeout;
      return !options_.waits && !mayBeRefused;
    }
    case EAGAIN:
      if (task.id != 0) break;  // the outcome of a task
      std::this_thread::sleep_for(kBucketRetryPause);
      noteWaiting("the queue of the MDS is full");
      return false;
    case EBUSY:
      return concludeBusy(task, reply);
    default:
      break;
  }
  task.outcome.error = bucketTaskFailure(reply);
  return true;
}

void BucketTasks::check(Task& task) const {
  const BucketReply state = askBucketState(task.channel);
  task.outcome.error = checkBucketTask(state, options_.kind);
  // Only the agent knows whether a clean file is still at its key, so each export gets a task.
  if (task.objectBefore == cleanObjectOf(state.get().getFile())) task.outcome.wasNeeded = false;
}

bool BucketTasks::concludeBusy(Task& task, const BucketReply& reply) {
  if (task.busySince == Clock::time_point()) task.busySince = Clock::now();
  const bool hasTimedOut = Clock::now() - task.busySince > kBucketBusyTimeout;
  // An unwritten file is dirty only until its close arrives. The text is from checkUnwritten().
  const bool mayBecomeClean = !hasTimedOut && reply.errorText().ends_with("open for writing");
  if (options_.kind == TaskKind::RELEASE && !mayBecomeClean &&
      askBucketState(task.channel).get().getFile().getDirty()) {
    task.outcome.error = {EBUSY, "it has changes that are not in the bucket; export it first"};
    task.outcome.isDirty = true;
    return true;
  }
  if (hasTimedOut) {
    task.outcome.error = bucketTaskFailure(reply);
    return true;
  }
  task.id = 0;
  std::this_thread::sleep_for(kBucketRetryPause);
  return false;
}

void BucketTasks::noteWaiting(const std::string& reason) {
  if (reason.empty()) return;
  const MutexLock lock(mutex_);
  reason_ = reason;
}

}  // namespace trainfs::tfs
