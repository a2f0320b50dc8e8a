#include "library/ops/session.h"

#include <pthread.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <set>

#include "auth/keyring.h"
#include "client/disk_cache/disk_cache.h"
#include "client/memory_cache/usable_memory.h"
#include "client/unmount.h"
#include "library/base/process.h"
#include "trainfs/base/host_name.h"

namespace trainfs::library {
namespace {

constexpr std::chrono::seconds kDisconnectTimeout{30}, kExitTimeout{5};

struct OpenSessions {
  std::mutex mutex;
  std::set<Session*> all;
};

std::shared_ptr<OpenSessions> openSessions() {
  static auto* const sessions = new PerProcess<OpenSessions>;
  return *sessions->get([] { return std::make_shared<OpenSessions>(); });
}

int protectionSetting(const std::string& name) {
  int value = 0;
  std::ifstream file("/proc/sys/fs/protected_" + name);
  return file >> value ? value : 1;
}

// The host's limit stays as it is, and most of it stays the host's.
uint32_t connectionLimit() {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  return std::clamp<rlim_t>(limit.rlim_cur / 4, 16, 32768);
}

bool isReadOnlyKey(auth::Keyring& keyring) {
  const auto credential = keyring.credential();
  return credential && credential->key.readOnly;
}

client::MdsClientOptions mdsOptions(const Options& options, const std::string& uuid,
                                    const std::shared_ptr<auth::Keyring>& keyring) {
  return {.servers = options.source.servers,
          .fsname = options.source.fsname,
          .clientName = ownHostName() + ":" + program_invocation_short_name + "[" +
                        std::to_string(getpid()) + "]",
          .readOnly = options.readOnly || isReadOnlyKey(*keyring),
          .soft = options.soft,
          .softTimeout = std::chrono::seconds(options.softTimeoutSeconds),
          .node = options.node.empty() ? ownHostName() : options.node,
          .rack = options.rack,
          .keyring = keyring,
          .uuid = uuid,
          .takesPartialMap = true,
          .idles = true,
          .hasLifeline = true};
}

client::DataClientOptions dataOptions(const Options& options) {
  return {.workers = options.dataWorkers,
          .localReads = options.localReads,
          .soft = options.soft,
          .softTimeout = std::chrono::seconds(options.softTimeoutSeconds),
          .connectionsMax = connectionLimit(),
          .node = options.node.empty() ? ownHostName() : options.node,
          .rack = options.rack,
          .encrypt = options.encrypt,
          .fewConnections = true};
}

std::shared_ptr<auth::Keyring> loadKeyring(const Options& options) {
  const ForkDelay delay;
  auto keyring = std::make_shared<auth::Keyring>(auth::Keyring::Options{
      .fsname = options.source.fsname, .file = options.keyFile, .use = auth::Keyring::Use::kMount});
  if (options.encrypt && !keyring->credential())
    throw auth::Error("option encrypt needs a key; give one with key=FILE");
  return keyring;
}

}  // namespace

Pin::Pin(client::Inodes& inodes, InodePtr inode) : inodes_(&inodes), inode_(std::move(inode)) {
  if (inode_) inodes_->addLookup(inode_);
}

Pin::Pin(const Pin& other) : inodes_(other.inodes_), inode_(other.inode_) {
  if (inode_) inodes_->addLookup(inode_);
}

Pin& Pin::operator=(Pin other) noexcept {
  std::swap(inodes_, other.inodes_);
  std::swap(inode_, other.inode_);
  return *this;
}

Pin::~Pin() {
  if (!inode_) return;
  const InodeId id = inode_->id;
  inode_.reset();
  inodes_->forget(id, 1);
}

Result<SessionPtr> Session::open(const Options& options, const std::string& uuid,
                                 std::string& message) {
  SessionPtr session;
  try {
    session = std::make_shared<Session>(options, uuid, loadKeyring(options));
    session->client_.start(session->upper_);
  } catch (const auth::Error& error) {
    message = error.what();
    return Errno(EACCES);
  } catch (const std::exception& error) {
    message = std::string("cannot start the client: ") + error.what();
    return Errno(EAGAIN);
  }
  // Only a child of fork(2) knows the UUID already. Its parent has locked the cache's directory.
  const bool withDiskCache = !options.cacheDirectory.empty() && uuid.empty();
  if (const auto connected = session->connect(withDiskCache, message); !connected)
    return connected.error();
  return session;
}

Session::Session(const Options& options, const std::string& uuid,
                 std::shared_ptr<auth::Keyring> keyring)
    : options_(options),
      protections_{protectionSetting("hardlinks") != 0, protectionSetting("symlinks") != 0,
                   protectionSetting("regular")},
      hasKey_(keyring->credential() != nullptr),
      isReadOnly_(options.readOnly || isReadOnlyKey(*keyring)),
      client_(mdsOptions(options, uuid, keyring), dataOptions(options)) {
  const bool updatesAtime = options.updatesAtime && !isReadOnly_;
  client_.accessTimes().setPolicy({.files = updatesAtime, .directories = updatesAtime});
  client_.readAhead().setWindow(options.readaheadKib * kKiB);
  if (const auto [size, isPercent] = options.memoryCache; size != 0) {
    const uint64_t spareBytes = client::uncommittedBytes() ? 0 : client::usableMemoryBytes();
    client_.readAhead().setMemoryCache(isPercent ? spareBytes / 100 * size : size);
  }
  client_.inodes().entries().setLimit(options.entryCache);
}

Status Session::connect(bool withDiskCache, std::string& message) {
  const std::chrono::seconds timeout(options_.connectTimeoutSeconds);
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  while (const auto failure = client_.mds().waitForSession(std::chrono::milliseconds(100))) {
    leaveIfBroken();
    const bool isFinal = failure->denied || failure->wrongServers;
    if (!isFinal && std::chrono::steady_clock::now() < deadline) continue;
    message = "cannot connect to " + options_.source.fsname +
              (isFinal ? "" : " within " + std::to_string(timeout.count()) + " seconds") + ": " +
              failure->reasons;
    if (!isFinal) return Errno(ETIMEDOUT);
    return Errno(failure->denied ? EACCES : ENODEV);
  }
  isConnected_ = true;
  const auto root = client_.chooseRoot(options_.source.directory, timeout, leaveIfBroken, message);
  if (!root) return root.error();
  const auto loop = std::make_shared<Loop>();
  const auto uuid = loop->run([](Client& client, LoopPtr on) -> Task<Result<std::string>> {
    Reply<std::string> reply(std::move(on));
    client.mds().uuid(reply.callback());
    co_return co_await reply;
  }(client_, loop));
  if (uuid) uuid_ = *uuid;
  if (withDiskCache) {
    message = client_.openDiskCache({.directory = options_.cacheDirectory,
                                     .capacityBytes = options_.cacheBytes,
                                     .lockTimeout = {},
                                     .mayBeLocked = true},
                                    options_.source.fsname);
    if (!message.empty()) return Errno(EINVAL);
  }

  // OpenSSL's own exit handler must run after this one, so it has to be registered earlier.
  static std::array<std::atomic_flag, 2> hasExitHandler;
  if (!hasExitHandler[hasKey_ ? 1 : 0].test_and_set()) std::atexit(endSessionsAtExit);
  const auto sessions = openSessions();
  const std::lock_guard lock(sessions->mutex);
  sessions->all.insert(this);
  return Done{};
}

Session::~Session() {
  end(kDisconnectTimeout);
  {
    const auto sessions = openSessions();
    const std::lock_guard lock(sessions->mutex);
    sessions->all.erase(this);
  }
  if (backgroundThread_.joinable()) {
    if (--backgroundUsers_ == 0) spawn(stopBackground());
    backgroundThread_.join();
  }
  directories_.clear();
  client_.stop();
}

// What still waits for the MDS or for an alarm fails with ESHUTDOWN.
void Session::end(std::chrono::milliseconds timeout) {
  std::call_once(ended_, [&] {
    unsharer_.stop();
    client_.files().restores().stop();
    if (isConnected_) endSessions(client_, timeout);
    client_.alarms().stop();
    if (auto* cache = client_.diskCache()) cache->stop();
    client_.mds().stop();
    client_.idleGate().openAll();
  });
}

void Session::keepDirectory(const Pin& directory) {
  Pin evicted;  // released without the lock
  const std::lock_guard lock(directoriesMutex_);
  Pin& kept = directories_.use(directory.get()->id, &evicted);
  if (kept.get() == nullptr) kept = directory;
}

const LoopPtr& Session::background() {
  std::call_once(backgroundStarted_, [this] {
    backgroundThread_ = std::thread([this] {
      pthread_setname_np(pthread_self(), "trainfs-batch");
      background_->runUntil(isBackgroundDone_);
    });
  });
  return background_;
}

std::shared_ptr<void> Session::backgroundWork() {
  ++backgroundUsers_;
  return {nullptr, [this](void*) {
            if (--backgroundUsers_ == 0) spawn(stopBackground());
          }};
}

Task<> Session::stopBackground() {
  co_await background_->enter();
  isBackgroundDone_ = true;
}

void endSessionsAtExit() {
  guarded([] {
    const auto sessions = openSessions();
    const std::lock_guard lock(sessions->mutex);
    for (Session* session : sessions->all) session->end(kExitTimeout);
    return 0;
  });
}

}  // namespace trainfs::library
