#include "fuse_client/serving_process.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <filesystem>

#include "base/usable_cpus.h"
#include "client/disk_cache/disk_cache.h"
#include "client/unmount.h"
#include "fuse_client/handlers/fuse_cache.h"
#include "fuse_client/handlers/mount_attributes.h"
#include "fuse_client/metrics.h"
#include "fuse_client/mount_handover.h"
#include "fuse_client/mount_takeover.h"
#include "fuse_client/restart/restart_reply.h"
#include "fuse_client/snapshot_source.h"
#include "trainfs/base/host_name.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/name_resolver.h"

namespace trainfs::client {

namespace {

using Topic = TextRecord::Topic;

// Without unsent changes, unmounting waits at most for all of these, whatever servers are down.
constexpr std::chrono::seconds kDetachTimeout{5};   // for the kernel to write back its pages
constexpr std::chrono::seconds kUsersTimeout{5};    // for the users of the mount
constexpr std::chrono::seconds kFinishTimeout{30};  // for the MDS, once nothing is mounted
constexpr std::chrono::seconds kEndTimeout{1};      // for the MDS, when there is nothing to report
constexpr std::chrono::milliseconds kSessionLookEvery{100};
constexpr std::chrono::milliseconds kMetricsRetry{250}, kNoTimeout{-1};

// True: one of them became readable within `timeout`.
bool waitFor(std::initializer_list<int> descriptors, std::chrono::milliseconds timeout) {
  std::vector<pollfd> waiting;
  for (const int descriptor : descriptors) waiting.push_back({descriptor, POLLIN, 0});
  return TEMP_FAILURE_RETRY(
             poll(waiting.data(), waiting.size(), static_cast<int>(timeout.count()))) > 0;
}

// The mount failed because of servers that may be ready later.
struct ServersNotReady : std::runtime_error {
  using std::runtime_error::runtime_error;
};

// A server that drops a handshake looks like one without a key. A server's key looks invalid until
// the clocks are set.
bool isServersFault(const NoSession& denial) {
  return denial.reasons.find("the server does not answer with TLS") != std::string::npos ||
         denial.reasons.find("the server's key is not valid") != std::string::npos;
}

// Throws the reason if there is no session.
void waitForSession(MdsClient& mds, const MountOptions& options) {
  const auto deadline =
      std::chrono::steady_clock::now() + std::chrono::seconds(options.connectTimeoutSeconds);
  while (const auto failure = mds.waitForSession(kSessionLookEvery)) {
    if (isStopPending()) throw std::runtime_error("interrupted by a signal: " + failure->reasons);
    const std::string refusal = "cannot mount " + options.fsname + ": " + failure->reasons;
    if (failure->denied && isServersFault(*failure)) throw ServersNotReady(refusal);
    if (failure->wrongServers || failure->denied) throw std::runtime_error(refusal);
    if (std::chrono::steady_clock::now() >= deadline)
      throw ServersNotReady("cannot reach an MDS of " + options.fsname + " within " +
                            std::to_string(options.connectTimeoutSeconds) +
                            " seconds: " + failure->reasons);
  }
}

}  // namespace

std::shared_ptr<auth::Keyring> openKeyring(MountOptions& options) {
  namespace fs = std::filesystem;
  auto keyring = std::make_shared<auth::Keyring>(auth::Keyring::Options{
      .fsname = options.fsname,
      .file = options.keyFile.empty() ? "" : fs::absolute(options.keyFile).string(),
      .use = auth::Keyring::Use::kMount});
  const auto credential = keyring->credential();
  if (!credential && options.encrypt)
    throw auth::Error("option encrypt needs a key; give one with key=FILE, or install it as " +
                      keyring->file());
  // The client would wait for itself when it looks for a new key.
  std::error_code ignored;
  if (credential &&
      fs::canonical(keyring->file(), ignored).string().starts_with(options.mountPoint + "/"))
    throw auth::Error("the key file " + keyring->file() +
                      " would be hidden by the mount; move it elsewhere");
  options.hasReadOnlyKey = credential && credential->key.readOnly;
  options.readOnly |= options.hasReadOnlyKey;
  return keyring;
}

ServingProcess::ServingProcess(MountOptions options, SupervisorLink supervisor)
    : options_(std::move(options)),
      supervisor_(std::move(supervisor)),
      signals_(blockClientSignals(false)),
      ended_(eventfd(0, EFD_CLOEXEC)),
      restartAsked_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {}

void ServingProcess::makeMount(std::shared_ptr<auth::Keyring> keyring) {
  if (options_.snapshot) avoidReclaimDeadlock();
  setDefaultIoBackend(options_.ioBackend);
  const std::string node = options_.node.empty() ? ownHostName() : options_.node;
  auto setReadahead = [this](uint32_t kib) { return kernel_->setReadahead(kib); };
  auto changed = [this](const MountOptions& now) {
    fuse_->follow(now);
    recordOptions(*records_, now);
  };
  control_.emplace(options_, MountControl::Hooks{setReadahead, changed});
  fuse_ = std::make_unique<FuseMount>(
      MdsClientOptions{.servers = options_.servers,
                       .fsname = options_.fsname,
                       .clientName = ownHostName() + ":" + options_.mountPoint,
                       .readOnly = options_.readOnly,
                       .writesBack = options_.writesBack,
                       .soft = options_.soft,
                       .softTimeout = std::chrono::seconds(options_.softTimeoutSeconds),
                       .node = node,
                       .rack = options_.rack,
                       .asyncDirops = options_.asyncDirops && !options_.soft,
                       .keyring = std::move(keyring),
                       .rootQuota = options_.rootQuota,
                       .records = &records_->file(),
                       .uuid = records_->text(Topic::kUuid),
                       .allowsWriteBehind = options_.allowsWriteBehind && !options_.soft},
      DataClientOptions{.workers = options_.dataWorkers,
                        .lanesPerWorker = options_.lanes,
                        .spinMicroseconds = options_.spinMicroseconds,
                        .localReads = options_.localReads,
                        .soft = options_.soft,
                        .softTimeout = std::chrono::seconds(options_.softTimeoutSeconds),
                        .node = node,
                        .rack = options_.rack,
                        .encrypt = options_.encrypt,
                        .threads = options_.dataWorkers == DataClientOptions().workers
                                       ? usableCpus() / 2
                                       : options_.dataWorkers},
      options_, *records_, *control_, std::bind_front(&ServingProcess::askForRestart, this));
}

// ---- the first process of a mount ----

void ServingProcess::mount(std::shared_ptr<auth::Keyring> keyring, const std::string& directory,
                           Daemon& daemon) {
  const Descriptor complaints(dup(STDERR_FILENO));  // go to the caller, whatever the log is
  if (auto wrong = options_.logFile.empty() ? "" : logTo(options_.logFile); !wrong.empty())
    daemon.failed(wrong);
  if (options_.asyncDirops && options_.soft)
    spdlog::warn("mount option async_dirops has no effect on a soft mount");
  bool hasSession = false;
  try {
    records_ = std::make_unique<MountRecords>();
    records_->setText(Topic::kMountPoint, options_.mountPoint);
    records_->setText(Topic::kDirectory, directory);
    if (options_.passthrough) recordOptions(*records_, options_);
    std::error_code ignored;
    records_->setText(Topic::kProgram,
                      std::filesystem::read_symlink("/proc/self/exe", ignored).string());
    makeMount(std::move(keyring));
    fuse_->start();
    waitForSession(fuse_->client().mds(), options_);
    hasSession = true;
    mountInKernel();
  } catch (const std::exception& error) {
    if (kernel_) kernel_->detach(kDetachTimeout);
    // Otherwise the others could not cache until the MDS misses this client.
    if (hasSession) fuse_->client().mds().end(kEndTimeout);
    if (!options_.logFile.empty()) spdlog::error("{}", error.what());
    dup2(*complaints, STDERR_FILENO);
    daemon.failed(error.what(), dynamic_cast<const ServersNotReady*>(&error) != nullptr);
  }
  if (options_.verbose) std::fputs(kernel_->describe().c_str(), stdout);
  std::fflush(stdout);
  daemon.detach(options_.logFile);
  const bool canRestart = fuse_->kernelFeatures().whyNoRestart.empty();
  MountDescriptors::send(supervisor_.channel, ChannelMessage::Type::kServing, -1,
                         kernel_->abortFile(), canRestart ? kernel_->device() : -1,
                         records_->file().descriptor());
  spdlog::info("serving {} at {}", options_.source, options_.mountPoint);
}

void ServingProcess::mountInKernel() {
  Client& client = fuse_->client();
  const std::chrono::seconds timeout(options_.connectTimeoutSeconds);
  std::string message;
  const auto checkStop = [] {
    if (isStopPending()) throw std::runtime_error("interrupted by a signal");
  };
  SnapshotSource snapshot;
  Status root = client.chooseRoot(options_.directory, timeout, checkStop, message,
                                  std::bind_front(&SnapshotSource::noteDirectory, &snapshot));
  if (root && options_.snapshot) root = snapshot.pin(client, timeout, checkStop, message);
  if (!root) {
    message = "cannot mount a directory of " + options_.fsname + ": " + message;
    if (root.errnoOrZero() == ETIMEDOUT) throw ServersNotReady(message);
    throw std::runtime_error(message);
  }
  records_->mount().root = client.inodes().root();
  records_->setText(Topic::kUuid, client.waitForUuid());
  fuse_->recordServers();
  if (auto wrong = openDiskCache(); !wrong.empty())
    throw std::runtime_error("option cache_dir: " + wrong);
  startMetrics();
  kernel_ = std::make_unique<KernelMount>(*fuse_, options_, [this] { noteEnded(); });
  kernel_->settle();
  if (auto wrong = kernel_->prepareAbort(); !wrong.empty())
    spdlog::warn("processes that use the mount may hang if this client is killed: {}", wrong);
}

std::string ServingProcess::openDiskCache() {
  if (options_.cacheDirectory.empty()) return {};
  // Over io_uring, the thread that replies has to deliver a later request.
  return fuse_->client().openDiskCache({.directory = options_.cacheDirectory,
                                        .capacityBytes = options_.cacheBytes,
                                        .answersOnDiskThreads = options_.uring == UringMode::kOff,
                                        .isInherited = records_->file().generation() != 0},
                                       options_.fsname);
}

void ServingProcess::startMetrics() {
  metrics_ = serveMetrics(options_.metricsListen, [this](MetricsPage& page) {
    Client& client = fuse_->client();
    fillMetrics(page, options_.mountPoint, client.statistics(), client.inodes().figures(),
                client.coherence().mayCache());
    fillDiskCacheMetrics(page, options_.mountPoint, client);
    const MetricsPage::Labels mount{{"mount", options_.mountPoint}};
    page.gauge("trainfs_client_refused",
               "1 while the MDS refuses the mount's key, so that calls fail with EACCES.", mount,
               whyRefused(client).empty() ? 0 : 1);
    page.counter("trainfs_client_restarts_total", "Planned restarts of the mount's client.", mount,
                 records_->mount().restarts);
    page.counter("trainfs_client_crashes_total",
                 "Times that the mount's client has died and was started again.", mount,
                 records_->mount().crashes);
  });
}

// ---- every later one ----

// All that can be checked is checked before the predecessor gives the mount up.
void ServingProcess::takeOver() {
  using Type = ChannelMessage::Type;
  try {
    auto message = supervisor_.channel.receive(kNoTimeout);
    if (!message || message->type != Type::kInherit)
      throw std::runtime_error(std::string(kTakeOverFlag) + " is only for the supervisor");
    supervisor_.lifeline = std::make_unique<Lifeline>(takeDescriptor(*message, kLifelineLetter));
    supervisor_.lifeline->hold();
    auto descriptors = MountDescriptors::from(*message);
    auto records = RecordFile::open(std::move(descriptors.records));
    checkInheritable(*records);
    inheritOptions(*records, options_);
    if (!options_.logFile.empty()) logTo(options_.logFile);
    Daemon::detach(options_.foreground, options_.logFile);
    auto keyring = openKeyring(options_);
    supervisor_.channel.send(Type::kStandingBy);
    message = supervisor_.channel.receive(kNoTimeout);
    if (!message) _exit(1);
    inheritOptions(*records, options_);  // There may have been a remount since.
    setLogLevel(options_.logLevel);
    records_ = std::make_unique<MountRecords>(std::move(records));
    makeMount(std::move(keyring));
    inherit(std::move(descriptors), message->type == Type::kGoWarily);
  } catch (const std::exception& error) {
    if (!supervisor_.channel.send(Type::kFailed, error.what()))
      std::fprintf(stderr, "trainfs-client: %s\n", error.what());
    _exit(1);
  }
}

void ServingProcess::inherit(MountDescriptors descriptors, bool isWary) {
  kernel_ = std::make_unique<KernelMount>(*fuse_, options_, std::move(descriptors),
                                          [this] { noteEnded(); });
  takeOverMount(*fuse_, *kernel_, isWary, [this] {
    if (auto wrong = kernel_->isConnected() ? openDiskCache() : ""; !wrong.empty())
      spdlog::error("going on without the disk cache: {}", wrong);
    supervisor_.channel.send(ChannelMessage::Type::kServing);
  });
}

// ---- serving ----

void ServingProcess::noteEnded() const {
  eventfd_write(*ended_, 1);
}

void ServingProcess::askForRestart(RequestPtr request, std::chrono::milliseconds timeout) {
  const std::lock_guard lock(restartMutex_);
  if (restart_) {
    const auto reply = restartReply(RestartOutcome::kBusy, "another restart is in progress");
    return request->ioctlDone(std::as_bytes(std::span(&reply, 1)));
  }
  restart_ = {std::move(request), timeout};
  eventfd_write(*restartAsked_, 1);
}

void ServingProcess::restartIfAsked() {
  eventfd_t asked = 0;
  if (eventfd_read(*restartAsked_, &asked) != 0) return;
  std::unique_lock lock(restartMutex_);
  const Restart restart = *restart_;
  lock.unlock();
  fuse_->moveJobs().beginDrain(records_->file());
  const RestartCall reply = handOverMount(*fuse_, *kernel_, supervisor_.channel, restart.timeout);
  fuse_->moveJobs().endDrain();
  spdlog::warn("the client of {} was not restarted: {}", options_.mountPoint, reply.reason.data());
  lock.lock();
  restart_.reset();
  lock.unlock();
  restart.request->ioctlDone(std::as_bytes(std::span(&reply, 1)));
}

// SIGHUP reopens the log file, and SIGUSR2 turns debugging on and off. Returns 0 without a signal.
int ServingProcess::takeSignal() {
  signalfd_siginfo got{};
  if (read(*signals_, &got, sizeof got) != sizeof got) return 0;
  if (got.ssi_signo == SIGUSR2) control_->toggleDebug();
  if (got.ssi_signo == SIGHUP && !options_.logFile.empty())
    if (auto wrong = logTo(options_.logFile); !wrong.empty()) spdlog::error("{}", wrong);
  return static_cast<int>(got.ssi_signo);
}

void ServingProcess::waitForEnd() {
  for (;;) {
    // A predecessor keeps the port until its last thread has ended.
    try {
      if (!metrics_ && !options_.metricsListen.empty() && kernel_->isConnected()) startMetrics();
    } catch (const std::exception& error) {
      spdlog::debug("{}", error.what());
    }
    const bool lacksMetrics = !metrics_ && !options_.metricsListen.empty();
    waitFor({*signals_, *ended_, *restartAsked_}, lacksMetrics ? kMetricsRetry : kNoTimeout);
    if (waitFor({*ended_}, {})) return;
    const int number = takeSignal();
    if (number == SIGTERM || number == SIGINT) return;
    if (number == 0) restartIfAsked();
  }
}

bool ServingProcess::leaveKernel(const WaitForForce& waitForForce) {
  fuse_->throttle().suspend(true);
  fuse_->moveJobs().stop();  // first, so that tfs closes its files and does not delay the unmount
  bool hasAllPages = true;
  if (!waitFor({*ended_}, {})) {
    // A container's grace period may be over before the users of the mount have left.
    suspendQueueing(fuse_->client());
    sendUnsent(fuse_->client(), [] {});
    fuse_->invalidator().pages().writeBackMappings([](PageUse::WriteBack) { return false; });
    kernel_->detach(kDetachTimeout);
    if (!waitFor({*ended_}, kUsersTimeout)) {
      spdlog::warn("{} is still in use; the processes that use it will get ENOTCONN",
                   options_.mountPoint);
      hasAllPages = collectDirtyPages(*fuse_, *kernel_, waitForForce);
    }
  }
  // The supervisor's descriptor would keep a connection alive that cannot be aborted.
  if (kernel_->abortFile() < 0 && kernel_->isConnected())
    supervisor_.channel.send(ChannelMessage::Type::kEnding);
  kernel_->stop();
  return hasAllPages;
}

void ServingProcess::serve() {
  waitForEnd();
  bool isForced = fuse_->unmountRequests().isForced();
  const WaitForForce waitForForce = [this, &isForced](std::chrono::milliseconds timeout) {
    isForced = isForced || fuse_->unmountRequests().isForced() ||
               (waitFor({*signals_}, timeout) && takeSignal() == SIGUSR1);
    return isForced;
  };
  bool finished = leaveKernel(waitForForce);
  metrics_.reset();
  Client& client = fuse_->client();
  if (auto* cache = client.diskCache()) cache->stop();  // the next mount may be waiting for it
  finished &= sendLastChanges(*fuse_, waitForForce);
  finished &= !logUnreportedLosses(client);  // Their paths need the sessions.
  supervisor_.channel.send(ChannelMessage::Type::kEnding);
  finished &= endSessions(client, isForced ? kEndTimeout : kFinishTimeout);
  finished &= !logUnreportedLosses(client);
  spdlog::info("{} unmounted", options_.mountPoint);
  std::fflush(nullptr);
  // Requests of callers that are gone may still wait for servers, but nobody needs their replies.
  _exit(finished ? 0 : 1);
}

}  // namespace trainfs::client
