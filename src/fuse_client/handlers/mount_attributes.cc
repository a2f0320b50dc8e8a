#include "client/dirops/async_dirops.h"
#include "fuse_client/handlers/mount_attributes.h"

#include <spdlog/fmt/fmt.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <vector>

#include "auth/keyring.h"
#include "base/server_list.h"
#include "client/mds/snapshot_pin.h"
#include "fuse_client/handlers/fuse_cache.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/restart/restart_reply.h"
#include "striping/layout_text.h"
#include "trainfs/base/io_backend.h"
#include "trainfs/base/timer.h"

namespace trainfs::client {

namespace {

// getfattr(1) asks how long a value is, and then for it: meanwhile these may grow by themselves.
void tell(Request& request, std::string text, size_t size) {
  constexpr size_t kGrowthBytes = 4096;
  if (size == 0) text.resize(text.size() + kGrowthBytes);
  request.xattr(text, size);
}

// An answer that replies with format(value).
template <typename Format>
auto tellAs(const RequestPtr& request, size_t size, Format format) {
  return request->replyWith(
      [size, format](Request& self, const auto& value) { tell(self, format(value), size); });
}

// NAME STATE DETAIL, tab between them; STATE: yes, no, or "-" for what is a figure.
void line(std::string& text, std::string_view name, std::string_view state,
          std::string_view detail) {
  text.append(name).append("\t").append(state).append("\t").append(detail).append("\n");
}

// A line whose detail depends on whether the feature is in use.
void feature(std::string& text, std::string_view name, bool inUse, std::string_view ifUsed,
             std::string_view whyNot) {
  line(text, name, inUse ? "yes" : "no", inUse ? ifUsed : whyNot);
}

void describeEntryCaches(std::string& text, FuseMount& mount) {
  auto& kernel = mount.kernelFeatures();
  line(text, "entry_cache", "yes",
       "the client answers lookups itself; it has " +
           std::to_string(mount.client().inodes().entries().size()) + " entries");
  feature(text, "entry_leases", kernel.whyNoNameLeases.empty(),
          "the kernel caches entries for up to a second", kernel.whyNoNameLeases);
  line(text, "epochs", "no", "not used, because they detach mounts on top");
}

// Features that the kernel does not announce with a flag.
void describeProtocol(std::string& text, const KernelFeatures& kernel) {
  struct Feature {
    const char* name;
    uint32_t minor;
    const char* without;
  };
  static constexpr Feature kFeatures[] = {
      {"noflush", 35, "needs Linux 5.16; closing a read-only file costs another FUSE request"},
      {"tmpfile", 37, "needs Linux 6.1; O_TMPFILE fails with EOPNOTSUPP"},
      {"parallel_direct_writes", 38, "needs Linux 6.2; direct writes to one file are serialized"},
      {"birth_time", 39, "needs Linux 6.6; statx() returns no birth time"}};
  for (auto& [name, minor, without] : kFeatures)
    feature(text, name, kernel.speaks(7, minor), "", without);
}

void describeProcess(std::string& text, FuseMount& mount) {
  auto& kernel = mount.kernelFeatures();
  line(text, "client_version", "-", clientVersion());
  line(text, "client_program", "-", mount.records().text(TextRecord::Topic::kProgram));
  line(text, "client_pid", "-", std::to_string(getpid()));
  line(text, "supervisor_pid", "-", std::to_string(getppid()));
  line(text, "restarts", "-", std::to_string(mount.records().mount().restarts));
  line(text, "crashes", "-", std::to_string(mount.records().mount().crashes));
  feature(text, "restartable", kernel.whyNoRestart.empty(), "the mount outlives the client process",
          kernel.whyNoRestart);
  feature(text, "resend", kernel.resendsRequests, "writes in flight survive a crash of the client",
          "needs Linux 6.10; a crash of the client fails writes in flight");
}

std::string features(FuseMount& mount) {
  auto& client = mount.client();
  auto& kernel = mount.kernelFeatures();
  std::string text;
  utsname system{};
  uname(&system);
  line(text, "kernel", "-", system.release);
  line(text, "libfuse", "-", fuse_pkgversion());
  feature(text, "libfuse_mended", kernel.libfuseMended,
          "has the fix for lost replies over io_uring",
          "this libfuse loses replies over io_uring; tools/deps builds a fixed one");
  line(text, "fuse_protocol", "-",
       std::to_string(kernel.protocolMajor) + "." + std::to_string(kernel.protocolMinor));
  feature(text, "io_uring", kernel.whyNoUring.empty(),
          std::to_string(kernel.uringQueueDepth) + " requests per CPU", kernel.whyNoUring);
  const std::string whyNot = whyEpollBackend();
  feature(text, "data_io_uring", whyNot.empty(), "the data workers use io_uring",
          "the data workers use epoll: " + whyNot);
  line(text, "passthrough", "no", kWhyNoPassthrough);
  describeEntryCaches(text, mount);
  for (auto& name : kernel.inUse) line(text, name, "yes", "");
  for (auto& name : kernel.missing)
    line(text, name, "no", "not supported by the kernel or libfuse");
  describeProtocol(text, kernel);
  describeProcess(text, mount);
  feature(text, "write_behind", client.mds().writesBehind(),
          "writes and directory operations return before the servers reply",
          "the parameter write-behind is off, or the mount has -o nowrite_behind or -o soft");
  feature(text, "writeback", client.writesBack(),
          "small writes are buffered while no other client uses the file",
          "write() returns once the OSTs have the data (see -o writeback)");
  const auto* dirops = client.mds().asyncDirops();
  feature(text, "queued_renames",
          dirops != nullptr && dirops->queuesRenames() && !mount.syncsDirectories(),
          "renames and hard links of files return before the MDS replies",
          "the parameter queued-renames is off, or the mount queues no directory operations");
  if (mount.syncsDirectories())
    line(text, "async_dirops", "no", "the mount has -o sync or -o dirsync");
  else if (dirops != nullptr && dirops->writesBehind())
    line(text, "async_dirops", "yes", "where no other client works, because of write-behind");
  else if (dirops != nullptr && dirops->isOn() && client.key().hasPermissionsChecked())
    line(text, "async_dirops", "no", "the MDS checks each change that this key makes");
  else if (dirops != nullptr && dirops->isOn())
    line(text, "async_dirops", "yes", "where no other client works, from feature level 4 on");
  else
    line(text, "async_dirops", "no", "creates and unlinks wait for the MDS (see -o async_dirops)");
  const uint64_t trashSeconds = client.mds().trashSeconds();
  feature(text, "trash", trashSeconds != 0,
          fmt::format("the MDS keeps what was removed for up to {} s", trashSeconds),
          "the parameter trash is off");
  line(text, "writeback_cache", "no",
       "not used, because the kernel would ignore size changes by other clients");
  constexpr std::string_view kLocking[] = {"cluster-wide", "local to this mount",
                                           "none (-o noflock)"};
  line(text, "locks", mount.locking() == Locking::kNone ? "no" : "yes",
       kLocking[static_cast<int>(mount.locking())]);
  const size_t osts = client.data().localOsts();
  feature(text, "local_reads", osts > 0,
          std::to_string(osts) + " OSTs on this machine are read directly, bypassing the OSS",
          "no OST is on this machine, or disabled (-o nolocal_reads)");
  line(text, "request_bytes", "-", std::to_string(kernel.maxWriteBytes));
  line(text, "readahead_bytes", "-", std::to_string(kernel.readaheadBytes));
  if (!kernel.whyNoReadahead.empty()) line(text, "readahead", "no", kernel.whyNoReadahead);
  if (const auto* pin = client.snapshot())
    feature(text, "snapshot", !pin->isLost(), "the mount keeps its snapshot from being deleted",
            "it was deleted while the mount had no MDS session, or the key no longer reaches it");
  const std::string refusal = whyRefused(client);
  feature(text, "access", refusal.empty(), "the MDS has not refused this mount", refusal);
  feature(text, "caching", client.coherence().mayCache(),
          "cached data is valid until another client modifies it",
          "MDS lease not renewed; caching is disabled until the MDS responds");
  return text;
}

std::string mountStatistics(Client& client) {
  std::string text = client.statistics().text() + diskCacheStatistics(client);
  appendCounter(text, "write_behind.enabled", client.mds().writesBehind() ? 1 : 0);
  return text;
}

// "end" or the next cursor, then parent, name and path of each, all with a NUL behind.
std::string encode(const NamesPage& page) {
  std::string text = page.end ? "end" : fmt::format("{:x}.{:x}", page.next.parent, page.next.place);
  text.push_back('\0');
  for (auto& name : page.names)
    for (auto& field : {fmt::format("{:x}", name.parent.value), name.name, name.path})
      text.append(field).push_back('\0');
  return text;
}

// Names lead past the permissions of directories, as in Lustre.
void names(const RequestPtr& request, std::string_view which, size_t size) {
  const uint32_t uid = request->identity().uid;
  if (uid != 0 && uid != geteuid()) return request->error(EPERM);
  auto numbers = hexArguments(which, "names", {UINT64_MAX, UINT64_MAX, UINT64_MAX});
  if (numbers.empty()) numbers = hexArguments(which, "names", {UINT64_MAX});
  if (numbers.empty()) return request->error(EINVAL);
  const NameCursor after = numbers.size() == 3 ? NameCursor{numbers[1], numbers[2]} : NameCursor{};
  auto& client = request->client();
  client.mds().names(InodeId{numbers[0]}, client.inodes().root(), after,
                     tellAs(request, size, encode));
}

// Their number, and then a name on each line.
std::string describeMounts(const SnapshotMounts& mounts) {
  std::string text = std::to_string(mounts.count) + "\n";
  for (std::string name : mounts.clients) {
    std::ranges::replace(name, '\n', ' ');
    text += name + "\n";
  }
  return text;
}

void keyFile(const RequestPtr& request, size_t size) {
  if (request->identity().uid != 0) return request->error(EPERM);
  auto* keyring = request->client().keyring();
  if (keyring == nullptr || !keyring->credential()) return request->error(ENODATA);
  request->xattr(keyring->file(), size);
}

// The mount's root may be a directory below that of the file system. A key that is limited to a
// directory cannot read that layout.
void defaultLayout(const RequestPtr& request, size_t size) {
  if (request->client().key().root() != kRootInode) return request->xattr({}, size);
  auto reply = [request, size](Result<std::string> layout) {
    if (!layout && layout.error() != Errno(ENODATA)) return request->error(layout.error().code());
    request->xattr(layout ? *layout : "", size);
  };
  request->client().mds().getxattr(kRootInode, striping::kLayoutXattr, reply);
}

void relay(const RequestPtr& request, std::string_view suffix, size_t size) {
  const auto value = request->mount().relay().attribute(
      suffix, {request->identity().uid, [&request] { return request->identityWithGroups(); }});
  if (!value) return request->error(value.error().code());
  tell(*request, *value, size);
}

}  // namespace

std::string whyRefused(Client& client) {
  auto failure = client.mds().waitForSession({});
  if (!failure || !failure->denied) return {};
  std::ranges::replace_if(failure->reasons, [](unsigned char c) { return c < ' '; }, ' ');
  return failure->reasons;
}

void mountAttribute(const RequestPtr& request, std::string_view name, size_t size) {
  constexpr std::string_view kRelay = "relay";
  name.remove_prefix(kMountAttributes.size());
  if (name == "features")
    return request->mount().kernelFeatures().probes.afterAll(
        [request, size] { tell(*request, features(request->mount()), size); });
  auto& client = request->client();
  if (name == "stats") return tell(*request, mountStatistics(client), size);
  if (name == "cache") return tell(*request, diskCacheStatus(client), size);
  if (name == "servers") return client.mds().servers(tellAs(request, size, serverListText));
  if (name == "key") return keyFile(request, size);
  if (name == "uuid") return client.mds().uuid(tellAs(request, size, std::identity()));
  if (name == "layout") return defaultLayout(request, size);
  if (name == "mounted_by")
    return listSnapshotMounts(client.mds(), request->inode(),
                              tellAs(request, size, describeMounts));
  if (name.starts_with("names.")) return names(request, name, size);
  if (name.starts_with(kRelay)) return relay(request, name.substr(kRelay.size()), size);
  request->error(ENODATA);
}

}  // namespace trainfs::client
