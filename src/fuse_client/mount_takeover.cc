#include "fuse_client/mount_takeover.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <filesystem>
#include <ranges>
#include <stdexcept>

#include "client/cache/attribute_view.h"
#include "client/restart/takeover.h"
#include "fuse_client/restart/restart_reply.h"

namespace trainfs::client {

namespace {

// The kernel starts the timeout of an entry a little after the reply.
constexpr auto kNameLeasesLast = NameLeases::kDurationMax + std::chrono::milliseconds(100);

void inheritFile(FuseMount& mount, Takeover& takeover, HandleTable::Entry& entry) {
  const HandleRecord& record = *entry.record;
  entry.file = std::make_unique<KernelHandle>(
      takeover.inheritHandle(record.inode, record.openFlags, record.lossMark, record.grant));
  KernelHandle& handle = *entry.file;
  handle.file.appendOnly = record.appendOnly;
  handle.openFlags = record.openFlags;
  handle.cached = record.cached;
  handle.streamed = record.streamed;
  handle.retained = record.retained;
  bool isFirst = false;
  handle.pages = mount.invalidator().pages().open(record.inode, isFirst);
  handle.pages->opened(handle.dirtiesPages(), false);
  if (handle.file.mappable) mount.inheritedSizes().add(record.inode, record.settings);
  AttributeView(*handle.file.inode).inheritFlags(record.inodeFlags);
}

// The kernel does not have the handles of the requests that are `waiting`. Returns how many it has.
size_t inheritHandles(FuseMount& mount, Takeover& takeover, const std::set<uint64_t>& waiting) {
  size_t count = 0;
  for (auto& record : mount.records().file().take<HandleRecord>()) {
    if (waiting.contains(record->request)) continue;
    const uint64_t number = record->handle;
    HandleTable::Entry entry{std::move(record)};
    if (entry.record->isDirectory) {
      entry.directory = std::make_shared<ops::DirectoryReader>(mount.client(), entry.record->inode,
                                                               entry.record->openFlags);
      entry.directory->inheritLossMark(entry.record->lossMark);
    } else {
      inheritFile(mount, takeover, entry);
    }
    mount.handles().add(number, std::move(entry));
    ++count;
  }
  return count;
}

// The servers of the command line may have been replaced since the mount was made.
void addServers(std::string_view list, std::vector<HostPort>& servers) {
  std::vector<HostPort> known;
  for (const auto address : std::views::split(list, ','))
    if (HostPort server;
        parseHostPort(std::string(address.begin(), address.end()), kDefaultMdsPort, server))
      known.push_back(server);
  for (const auto& server : servers)
    if (std::ranges::find(known, server) == known.end()) known.push_back(server);
  servers = std::move(known);
}

}  // namespace

// The kernel fails an open that does not name the backing file of the inode's other handles, and
// the features of a mount cannot be renegotiated.
void checkInheritable(const RecordFile& records) {
  constexpr uint32_t kPassthroughFlag = 1U << 5;  // FUSE_PASSTHROUGH, in flags2
  for (const void* record : records.peek(MountRecord::kKind, sizeof(MountRecord)))
    if ((static_cast<const MountRecord*>(record)->initFlags2 & kPassthroughFlag) != 0)
      throw std::runtime_error(
          "the mount uses FUSE passthrough, which this program does not support; unmount to "
          "switch to it");
}

void recordOptions(MountRecords& records, const MountOptions& options) {
  std::string list = optionList(options) + (options.readOnly ? ",ro" : "");
  for (const auto& option : options.kernelOptions) list += "," + option;
  // After a rollback, release 0.2.0 must not ask for a feature that this mount did not negotiate.
  if (options.passthrough) list += ",nopassthrough";
  records.setText(TextRecord::Topic::kOptions, list);
}

void inheritOptions(const RecordFile& records, MountOptions& options) {
  using Topic = TextRecord::Topic;
  auto texts = MountRecords::peekTexts(records);
  options.mountPoint = texts[Topic::kMountPoint];
  if (const std::string& list = texts[Topic::kOptions]; !list.empty()) {
    options.readOnly = options.hasReadOnlyKey;
    options.kernelOptions.clear();
    options.jobVariables.clear();
    options.sharedBuffers = MountOptions().sharedBuffers;
    const bool passthrough = options.passthrough;
    if (auto wrong = parseOptionList(list, true, options); !wrong.empty())
      throw std::runtime_error("the options of the last remount: " + wrong);
    options.passthrough = passthrough;
  }
  for (std::string* path : {&options.logFile, &options.keyFile})
    if (!path->empty()) *path = std::filesystem::path(texts[Topic::kDirectory]) / *path;
  addServers(texts[Topic::kServers], options.servers);
}

void takeOverMount(FuseMount& mount, KernelMount& kernel, bool isWary,
                   const std::function<void()>& beforeServing) {
  MountRecord& record = mount.records().mount();
  // If this process dies from here on, the next one must not trust the kernel's caches.
  const BootClock::duration pausedAt(std::exchange(record.pausedAtNanoseconds, 0));
  const bool wasPlanned = pausedAt.count() != 0;
  const bool keepsCaches = wasPlanned && record.keepsCaches != 0;
  ++(wasPlanned ? record.restarts : record.crashes);

  Client& client = mount.client();
  client.inodes().setRoot(record.root);
  Takeover takeover(client, keepsCaches);
  const size_t handles = inheritHandles(mount, takeover, mount.journal().inherit(kernel.device()));
  mount.start();
  const bool mayHaveNames = !wasPlanned || record.hasNameLeases != 0;
  takeover.finish(mayHaveNames ? kNameLeasesLast : std::chrono::milliseconds(0));
  beforeServing();

  RestartCall reply = restartReply(
      wasPlanned ? RestartOutcome::kRestarted : RestartOutcome::kFailed,
      wasPlanned ? "" : "a client process died during the restart, and another one has taken over");
  reply.keptCaches = keepsCaches || mount.isSnapshot() ? 1 : 0;
  const auto pause = BootClock::now().time_since_epoch() - pausedAt;
  if (wasPlanned) reply.pauseMicroseconds = pause / std::chrono::microseconds(1);
  auto settled = mount.journal().settle(kernel.device(),
                                        {.kernelResends = mount.kernelFeatures().resendsRequests,
                                         .repeats = wasPlanned || !isWary,
                                         .restartReply = std::as_bytes(std::span(&reply, 1))});
  const size_t repeated = settled.toRepeat.size() + settled.resent;
  mount.inheritedSizes().start();
  kernel.serve(std::move(settled.toRepeat));
  const auto how = wasPlanned ? fmt::format("a pause of {} ms", reply.pauseMicroseconds / 1000)
                              : std::string("a crash");
  spdlog::log(settled.failed == 0 ? spdlog::level::info : spdlog::level::err,
              "version {} has taken over {} after {}: {} open files and directories, {} requests "
              "repeated, {} failed with EIO, kernel caches {}",
              clientVersion(), kernel.mountPoint(), how, handles, repeated, settled.failed,
              reply.keptCaches != 0 ? "kept" : "dropped");
}

}  // namespace trainfs::client
