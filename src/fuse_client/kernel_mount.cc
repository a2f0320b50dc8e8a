#include "fuse_client/kernel_mount.h"

#define FUSE_USE_VERSION 318
#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <poll.h>
#include <spdlog/fmt/ranges.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <cstdarg>
#include <cstdlib>
#include <fstream>
#include <future>
#include <mutex>
#include <stdexcept>
#include <thread>

#include "base/small_file.h"
#include "base/usable_cpus.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/kernel/thread_progress.h"
#include "fuse_client/mount/abort_watch.h"
#include "fuse_client/mount/dead_mount.h"
#include "mounting/mount_guard.h"
#include "trainfs/base/io_backend.h"

// Only our patch of libfuse defines it (tools/deps). Weak, so that the linker decides: a build
// directory may be older than the library.
extern "C" [[gnu::weak]] void trainfs_libfuse_uring_mended();

namespace trainfs::client {

namespace {

constexpr int kUringLooks = 50;
constexpr std::chrono::milliseconds kUringLookEvery{10};
constexpr uint32_t kThreadsMin = 4, kThreadsOfSmallNodes = 16, kThreadsMax = 256;
// Requests of one processor over io_uring, each with 1 MiB of address space. Deep where processors
// are few, so that callers who wait for a server leave room for others there, too.
constexpr uint32_t kDepthMin = 256, kDepthMax = 1024, kDepthOfAll = 8192;
constexpr const char* kUringSwitch = "/sys/module/fuse/parameters/enable_uring";

// Of libfuse, which gives reasons nowhere else. Its threads complain, too.
std::mutex complaintMutex;
std::string complaint;

std::string lastComplaint(const char* otherwise = "unknown error") {
  std::lock_guard lock(complaintMutex);
  return complaint.empty() ? otherwise : complaint;
}

void logFuse(fuse_log_level level, const char* format, va_list arguments) {
  char text[512];
  std::vsnprintf(text, sizeof text, format, arguments);
  std::string line(text);
  while (line.ends_with('\n')) line.pop_back();
  if (level <= FUSE_LOG_ERR) {
    std::lock_guard lock(complaintMutex);
    complaint = line;
  }
  if (level <= FUSE_LOG_WARNING)
    spdlog::warn("{}", line);
  else
    spdlog::debug("{}", line);
}

// libfuse splits its options at commas.
std::string escaped(const std::string& text) {
  std::string result;
  for (char c : text) {
    if (c == ',' || c == '\\') result += '\\';
    result += c;
  }
  return result;
}

}  // namespace

KernelMount::KernelMount(FuseMount& mount, const MountOptions& options, std::function<void()> ended)
    : mount_(mount), options_(options), ended_(std::move(ended)) {
  fuse_set_log_func(logFuse);
  char resolved[PATH_MAX];
  if (realpath(options.mountPoint.c_str(), resolved) == nullptr)
    throw std::runtime_error("mount point " + options.mountPoint + ": " + strerror(errno));
  mountPoint_ = resolved;
  if (auto inTheWay = removeDeadMounts(mountPoint_); !inTheWay.empty())
    throw std::runtime_error(inTheWay);
  struct stat place;
  if (stat(resolved, &place) != 0)
    throw std::runtime_error("mount point " + mountPoint_ + ": " + strerror(errno));
  if (!S_ISDIR(place.st_mode))
    throw std::runtime_error("mount point " + mountPoint_ + " is not a directory");
  mount_.kernelFeatures().libfuseMended = trainfs_libfuse_uring_mended != nullptr;
  if (auto reason = prepareUring(); !reason.empty()) noUring(reason);
  makeSession();
  mounting::removeCover(mountPoint_);  // as late as possible
  // Listing another mount could block, or trigger an automount.
  if (mounting::mountTypeAt(mountPoint_).empty() && mounting::hasEntries(mountPoint_))
    spdlog::warn("the mount hides local files in {}; a job may have written them while trainfs was "
                 "not mounted", mountPoint_);
  if (!mountSession()) {
    fuse_session_destroy(session_);
    throw std::runtime_error("cannot mount on " + mountPoint_ + ": " +
                             lastComplaint("not permitted; in a container, the client needs "
                                           "CAP_SYS_ADMIN and a security profile that allows mount"));
  }
  if (!hidden_) ownMount_ = OwnMount(mountPoint_, fuse_session_fd(session_));
  attach(fuse_session_fd(session_));
  mount_.kernelFeatures().probes.add();
  serve({});
}

KernelMount::KernelMount(FuseMount& mount, const MountOptions& options, MountDescriptors inherited,
                         std::function<void()> ended)
    : mount_(mount),
      options_(options),
      ended_(std::move(ended)),
      mountPoint_(options.mountPoint),
      abortFile_(std::move(inherited.abort)) {
  fuse_set_log_func(logFuse);
  auto& features = mount_.kernelFeatures();
  features.libfuseMended = trainfs_libfuse_uring_mended != nullptr;
  features.whyNoUring =
      options.uring == UringMode::kOff ? prepareUring() : "it was not available for the mount";
  makeSession();
  const MountRecord& record = mount_.records().mount();
  attach(fcntl(*inherited.device, F_DUPFD_CLOEXEC, 0));  // libfuse closes it
  ownMount_ = OwnMount(mountPoint_, device(), record.device);
  mount_.journal().repeatInit([this](std::span<std::byte> request) {
    const fuse_buf buffer{.size = request.size(), .mem = request.data()};
    fuse_session_process_buf(session_, &buffer);
  });
  dropUnleasedNames();
  chooseLookupCache();
  if (isConnected()) settleDevice(record.device);
}

// The kernel never caches the ACL of a FUSE root, so each path walk through it by a user other than
// its owner sends a GETXATTR.
bool KernelMount::mountSession() {
  const auto mount = [this] { return fuse_session_mount(session_, mountPoint_.c_str()) == 0; };
  if (!options_.snapshot) return mount();
  hidden_ = std::make_unique<HiddenMount>(mountPoint_, mount);
  return hidden_->isMounted();
}

// libfuse writes all replies through the journal. ReceiveLoop reads the requests itself.
void KernelMount::attach(int device) {
  static constexpr fuse_custom_io kIo{
      .writev =
          [](int to, iovec* parts, int count, void* mount) {
            return static_cast<FuseMount*>(mount)->journal().send(
                to, {parts, static_cast<size_t>(count)});
          },
      .read = [](int from, void* buffer, size_t bytes, void*) { return read(from, buffer, bytes); }};
  if (fuse_session_custom_io(session_, &kIo, sizeof kIo, device) != 0) {
    const std::string reason = "this libfuse lacks custom I/O; tools/deps builds one that has it";
    if (fuse_session_fd(session_) != device) throw std::runtime_error(reason);
    mount_.kernelFeatures().whyNoRestart = reason;
    mount_.journal().disable();
  }
  mount_.invalidator().setSession(session_);
}

void KernelMount::serve(std::vector<RequestRecord> repeated) {
  uint32_t threads = options_.threads;
  if (threads == 0) {
    const uint32_t cpus = usableCpus();
    threads = std::clamp(2 * cpus, kThreadsMin,
                         std::clamp(cpus / 2, kThreadsOfSmallNodes, kThreadsMax));
  }
  loop_ = std::make_unique<ReceiveLoop>(
      session_, mount_.buffers(), mount_.client().files().writeBack().buffers(), mount_.journal(),
      threads, options_.spinMicroseconds, std::move(repeated),
      [this] { mount_.interrupts().interrupted(); }, ended_);
  mount_.invalidator().setQueueProbe([this] {
    pollfd queue{.fd = device(), .events = POLLIN, .revents = 0};
    return poll(&queue, 1, 0) != 0 || mount_.inFlight().all().size() >= kBackgroundMax;
  });
}

int KernelMount::device() const {
  return fuse_session_fd(session_);
}

KernelMount::~KernelMount() {
  fuse_session_destroy(session_);
}

// Whether the kernel is to be asked for io_uring: an empty answer; otherwise why not.
std::string KernelMount::prepareUring() {
  if (options_.uring == UringMode::kOff) return "disabled by default (enable with -o uring=auto)";
  if (!mount_.kernelFeatures().libfuseMended)
    return "this libfuse loses replies over io_uring; tools/deps builds a fixed one";
  if (auto whyNot = whyNoIoUring(); !whyNot.empty()) return whyNot;
  auto state = firstLineOf(kUringSwitch);
  if (state.empty())
    return std::string("the kernel has no ") + kUringSwitch + " (needs Linux 6.14)";
  if (state[0] != 'Y') {
    std::ofstream(kUringSwitch) << "Y";
    if (firstLineOf(kUringSwitch)[0] != 'Y') return std::string(kUringSwitch) + " cannot be set";
  }
  uring_ = true;
  uint32_t fair = kDepthOfAll / std::max(1u, std::thread::hardware_concurrency());
  mount_.kernelFeatures().uringQueueDepth = options_.uringQueueDepth != 0
                                                ? options_.uringQueueDepth
                                                : std::clamp(fair, kDepthMin, kDepthMax);
  return {};
}

void KernelMount::noUring(const std::string& reason) {
  if (options_.uring == UringMode::kOn)
    throw std::runtime_error("FUSE over io_uring is not available: " + reason);
  if (options_.uring == UringMode::kAuto) spdlog::warn("not using FUSE over io_uring: {}", reason);
  mount_.kernelFeatures().whyNoUring = reason;
}

void KernelMount::makeSession() {
  std::vector<std::string> list = {"fsname=" + escaped(options_.source), "subtype=trainfs",
                                   "default_permissions"};
  if (options_.allowOther) list.push_back("allow_other");
  // mount(8) takes suid and dev away before it calls a helper, and libfuse starts without them.
  if (geteuid() == 0) list.insert(list.end(), {"suid", "dev"});
  if (options_.readOnly) list.push_back("ro");
  for (auto& option : options_.kernelOptions)  // libfuse knows the opposites of these two only
    if (option != "atime" && option != "diratime") list.push_back(escaped(option));
  if (uring_) {
    list.push_back("io_uring");
    list.push_back("io_uring_q_depth=" + std::to_string(mount_.kernelFeatures().uringQueueDepth));
  }
  const std::string joined = fmt::format("-o{}", fmt::join(list, ","));
  fuse_args args = FUSE_ARGS_INIT(0, nullptr);
  fuse_opt_add_arg(&args, "trainfs-client");
  fuse_opt_add_arg(&args, joined.c_str());
  auto ops = fuseOps(options_.snapshot);
  session_ = fuse_session_new(&args, &ops, sizeof ops, &mount_);
  fuse_opt_free_args(&args);
  if (session_ == nullptr)
    throw std::runtime_error("libfuse rejected the mount options: " + lastComplaint());
}

void KernelMount::settle() {
  if (const auto hidden = std::move(hidden_)) {
    if (const Status shown = hidden->show(); !shown)
      throw std::runtime_error("cannot bind the snapshot to " + mountPoint_ + ": " +
                               strerror(shown.error().code()));
    ownMount_ = OwnMount(mountPoint_, device());
  }
  struct stat root;
  if (stat(mountPoint_.c_str(), &root) != 0)
    throw std::runtime_error("cannot access the new mount: " + std::string(strerror(errno)));
  if (uring_) settleUring();
  // The kernel's rings end with the process that has registered them.
  if (uring_ && mount_.kernelFeatures().offersUring)
    mount_.kernelFeatures().whyNoRestart = "the mount uses FUSE over io_uring (option uring)";
  chooseLookupCache();
  mount_.records().mount().device = root.st_dev;
  settleDevice(root.st_dev);
  mount_.kernelFeatures().probes.settled();
}

void KernelMount::settleDevice(dev_t device) {
  connection_ = minor(device);
  mount_.device() = device;
  readaheadFile_ = "/sys/class/bdi/" + std::to_string(major(device)) + ":" +
                   std::to_string(minor(device)) + "/read_ahead_kb";
  mount_.kernelFeatures().whyNoReadahead = setReadahead(options_.readaheadKib);
}

std::string KernelMount::prepareAbort() {
  auto file = openAbortFile(connection_);
  if (!file) return std::string("fusectl: ") + strerror(file.error().code());
  abortFile_ = std::move(*file);
  return {};
}

// With lookupcache=all, a client of an older release lets the kernel cache entries without a
// timeout. No recall would reach those.
void KernelMount::dropUnleasedNames() {
  auto& records = mount_.records();
  const auto predecessor = std::to_string(records.file().generation() - 1);
  if (options_.lookupCache == LookupCache::kAll && !options_.snapshot &&
      records.text(TextRecord::Topic::kLeasesOnly) != predecessor)
    mount_.invalidator().dropInheritedNames();
}

void KernelMount::chooseLookupCache() {
  auto& records = mount_.records();
  if (options_.lookupCache == LookupCache::kAll)
    records.setText(TextRecord::Topic::kLeasesOnly, std::to_string(records.file().generation()));
  auto& whyNot = mount_.kernelFeatures().whyNoNameLeases;
  whyNot =
      options_.lookupCache == LookupCache::kNone ? "-o lookupcache=none" : whyNoThreadProgress();
  if (options_.snapshot) whyNot = "not needed: the kernel caches a snapshot without a timeout";
  if (whyNot.empty()) mount_.invalidator().leases().start();
}

// What was asked for the kernel may still refuse, and libfuse goes on without a word: see how
// requests come. The first ones may come the other way, while the rings are being set up.
void KernelMount::settleUring() {
  auto& features = mount_.kernelFeatures();
  if (!features.offersUring) return noUring("the kernel does not support it");
  for (int i = 0; i < kUringLooks && !features.cameByUring; ++i) {
    struct statvfs figures;  // asked of this program each time
    statvfs(mountPoint_.c_str(), &figures);
    if (!features.cameByUring) std::this_thread::sleep_for(kUringLookEvery);
  }
  if (!features.cameByUring) return noUring("setup failed: " + lastComplaint());
}

// The kernel reads its whole window around each page fault. So that window is small, and the client
// reads further ahead only of sequential readers.
std::string KernelMount::setReadahead(uint32_t kib) {
  kib = std::min<uint32_t>(kib, ReadAhead::kKernelWindowBytes / kKiB);
  std::ofstream file(readaheadFile_);
  file << kib;
  file.close();
  if (!file) return readaheadFile_ + " cannot be written";
  mount_.kernelFeatures().readaheadBytes = kib * 1024;
  return {};
}

void KernelMount::detach(std::chrono::milliseconds patience) {
  auto detached = std::make_shared<std::promise<void>>();
  auto done = detached->get_future();
  std::thread([detached, own = ownMount_] {
    own.detach();
    detached->set_value();
  }).detach();
  if (done.wait_for(patience) != std::future_status::ready)
    spdlog::error("unmounting {} timed out while the kernel was writing back pages", mountPoint_);
}

void KernelMount::stop() {
  if (auto waiting = mount_.inFlight().all().size(); waiting != 0)
    spdlog::error("failing {} requests on {} that got no reply from the servers", waiting,
                  mountPoint_);
  // Closing the device is not enough: a notification that waits for a request keeps it open.
  if (abortFile_) abortConnection(abortFile_);
  mount_.invalidator().setSession(nullptr);
  // Without an abort, such a notification returns only after the reply to its request. The
  // write-back of a mapping is not among the requests in flight, so this needs a limit.
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(2);
  while (!abortFile_ && mount_.invalidator().pages().isNotifying() &&
         std::chrono::steady_clock::now() < end) {
    for (const auto& each : mount_.inFlight().all())
      if (const auto request = each.lock()) request->timeOut();
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  fuse_session_exit(session_);
  loop_.reset();
  ownMount_.disconnect();  // fuse_session_unmount() would unmount whatever is at the path now
}

std::string KernelMount::describe() const {
  auto& features = mount_.kernelFeatures();
  auto text =
      fmt::format("FUSE protocol {}.{}, libfuse {}\nin use: {}\n", features.protocolMajor,
                  features.protocolMinor, fuse_pkgversion(), fmt::join(features.inUse, " "));
  if (!features.missing.empty())
    text += fmt::format("not supported by the kernel: {}\n", fmt::join(features.missing, " "));
  text += fmt::format("requests: up to {} KiB\n", features.maxWriteBytes / 1024);
  auto add = [&](const char* name, const std::string& yes, const char* no, const std::string& why) {
    text += fmt::format("{}: {}\n", name, why.empty() ? yes : no + why);
  };
  add("read-ahead", fmt::format("{} KiB", options_.readaheadKib),
      "kernel default: ", features.whyNoReadahead);
  add("directory entries in the kernel", "leased",
      options_.snapshot ? "leases " : "none: ", features.whyNoNameLeases);
  add("io_uring", fmt::format("yes, {} requests per CPU", features.uringQueueDepth),
      "no: ", features.whyNoUring);
  add("restartable", "yes", "no: ", features.whyNoRestart);
  return text + "passthrough: no: " + kWhyNoPassthrough + "\n";
}

}  // namespace trainfs::client
