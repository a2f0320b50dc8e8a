// A mount's source and options, and a line of the kernel's about a mount: refused in words, or
// values within their limits.
#include <algorithm>

#include "base/server_list.h"
#include "fuse_client/mount/mount_options.h"
#include "fuse_client/mount/remount.h"
#include "mount/retry_options.h"
#include "mounting/waiting_mounts.h"
#include "target.h"

using namespace trainfs;
using namespace trainfs::client;
using fuzz::require;

std::vector<std::string> fuzz::seeds() {
  return {"mds1:/trainfs",
          "mds1:7171,[fe80::1%eth0]:99,10.0.0.1:/trainfs",
          "host:/fs/sub/dir",
          "10.0.0.1@tcp,10.1.0.1@tcp1:mds2:7172@tcp0:mds3@tcp:7173:/trainfs",
          "2001:db8::1@tcp:2001:db8::2@tcp:[fd00::3]:9@tcp:fd00::4@tcp:9",
          "10.0.0.1@o2ib1:/trainfs",
          std::string("2001:db8::1@tcp:2001:db8::") + '\0' + "=tcp:[fd00::3]:9@tcp:fd00::4@tcp:9",
          "user_xattr,acl=on,lazystatfs,nouser_fid2path,noacl,retry=3",
          "bg,retry=10000,context=\"a,fg\",fg=off,retry=1.5h,remount",
          mounting::encodeWaitingMount({7, 100, 120, "/mnt", "mds1:/trainfs", "no MDS", {}}),
          "cache_dir=/nvme/cache/,cache_size=1.5T",
          "snapshot,threads=256,shared_buffers=64M,shared_buffers=10%",
          "ro,soft,soft_timeout=60,connect_timeout=10,threads=4,data_workers=2,lanes=1,uring=auto",
          "io_uring_q_depth=128,io_backend=epoll,stream=all,stream_min=64M,readahead_kb=4096,"
          "stream_after=1G,"
          "memory_cache=25%,log_file=/"
          "x,log_level=debug,_netdev,nofail",
          "36 35 0:41 / /mnt/a\\040b rw,noatime shared:1 - fuse.trainfs mds1:/trainfs rw,user_id=0",
          "rw,nosuid,nodev,context=\"a,b\",x-systemd.automount,comment=hello,noallow_other,hard"};
}

namespace {

// An accepted list names the same servers as plain addresses, and as NIDs joined by colons.
void checkServerList(const std::string& text) {
  std::vector<std::string> addresses;
  if (!expandServerList(text, addresses).empty()) return require(addresses.empty());
  std::vector<HostPort> servers, again;
  require(parseServerList(text, servers).empty() && servers.size() == addresses.size());
  std::string nids;
  for (size_t i = 0; i < servers.size(); ++i) {
    HostPort plain;
    require(parseHostPort(addresses[i], kDefaultMdsPort, plain) && plain == servers[i]);
    nids += (i == 0 ? "" : ":") + hostPortText(plain) + "@tcp";
  }
  const bool hasNumericHost = std::ranges::any_of(servers, [](const HostPort& server) {
    return server.host.find_first_not_of("0123456789") == std::string::npos;
  });
  if (!hasNumericHost) require(parseServerList(nids, again).empty() && again == servers);
}

// What the helper passes on has none of its own options.
void checkRetryOptions(std::string list) {
  mounting::RetryOptions options, again;
  if (!mounting::takeRetryOptions(list, options).empty()) return;
  require(options.retryTime().count() >= 0 &&
          options.retryTime() <= mounting::RetryOptions::kRetryMax);
  require(mounting::takeRetryOptions(list, again).empty() && !again.isGiven());
}

void checkWaitingMount(const std::string& bytes) {
  const auto mount = mounting::decodeWaitingMount(bytes);
  if (!mount) return;
  const auto again = mounting::decodeWaitingMount(mounting::encodeWaitingMount(*mount));
  require(again && again->mountPoint == mount->mountPoint && again->pid == mount->pid);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::string text(fuzz::text(data, size));
  checkServerList(text);
  checkRetryOptions(text);
  checkWaitingMount(text);
  MountOptions fromSource;
  if (parseSource(text, fromSource).empty()) {
    require(!fromSource.fsname.empty() && fromSource.fsname.find('/') == std::string::npos);
    require(!fromSource.servers.empty());
    for (auto& server : fromSource.servers) require(!server.host.empty() && server.port != 0);
  }
  for (bool sloppy : {false, true}) {
    MountOptions options;
    if (!parseOptionList(text, sloppy, options).empty()) continue;
    require(options.threads <= 256 && options.dataWorkers >= 1 && options.dataWorkers <= 16);
    require(options.lanes >= 1 && options.lanes <= 8 && options.uringQueueDepth <= 1024);
    require(options.softTimeoutSeconds >= 1 && options.connectTimeoutSeconds >= 1);
  }
  if (MountLine line; parseMountLine(text, line)) {
    require(!line.type.empty() && line.mountPoint.size() <= text.size());
    mountFlags(line);
  }
  if (text.find('\0') != text.npos) return 0;
  const char* arguments[] = {"trainfs-client", "-o", text.c_str(), text.c_str(), "/mnt"};
  MountOptions options;
  if (auto usage = parseMountOptions(5, arguments, options)) require(!usage->text.empty());
  return 0;
}
