#include "fuse_client/handlers/fuse_request.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "client/activity/activity_meter.h"
#include "client/cache/attribute_view.h"
#include "fuse_client/handlers/fuse_counting.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/interrupt_watch.h"
#include "fuse_client/kernel/listing_lease.h"
#include "fuse_client/kernel/receive_loop.h"
#include "fuse_client/kernel/thread_progress.h"
#include "protocol/permissions.h"
#include "trainfs/base/logging.h"

namespace trainfs::client {

namespace {

constexpr uint32_t kGroupsMax = 65536;         // NGROUPS_MAX
constexpr uint32_t kPreferredBytes = 1 << 20;  // st_blksize
// Of large files: Python reads so much after each seek. A new file is empty, so a program that
// writes it still gets a large buffer.
constexpr uint32_t kPreferredReadBytes = 64 << 10, kLargeFileBytes = 4 << 20;
// Of directories: readdir(3) asks for so much, and the kernel allocates it, for each request.
constexpr uint32_t kPreferredListBytes = 128 << 10;

// Of the handler that runs on this thread.
thread_local RequestPtr begun;

// True for requests that a thread sends only after it has applied its earlier replies. Reads,
// writes and releases can be asynchronous, and a security module can send GETXATTR from within a
// lookup.
bool followsEarlierReplies(RequestKind kind) {
  using enum RequestKind;
  return kind <= kOpen || kind == kOpendir || kind == kReaddir || kind == kReaddirplus;
}

bool mayChangeLeasedEntry(RequestKind kind) {
  using enum RequestKind;
  return kind == kUnlink || kind == kRmdir || kind == kRename || kind == kLink ||
         kind == kSetattr || kind == kSetxattr || kind == kRemovexattr;
}

}  // namespace

struct stat toStat(const Attributes& attributes) {
  struct stat result{};
  result.st_ino = attributes.inode.value;
  result.st_mode = attributes.mode;
  result.st_nlink = attributes.links;
  result.st_uid = attributes.uid;
  result.st_gid = attributes.gid;
  result.st_rdev = attributes.device;
  result.st_size = static_cast<off_t>(attributes.sizeBytes);
  result.st_blksize = S_ISDIR(attributes.mode) ? kPreferredListBytes : kPreferredBytes;
  if (S_ISREG(attributes.mode) && attributes.sizeBytes > kLargeFileBytes)
    result.st_blksize = kPreferredReadBytes;
  result.st_blocks = static_cast<blkcnt_t>((attributes.usedBytes + 511) / 512);
  result.st_atim = {attributes.atime.seconds, attributes.atime.nanoseconds};
  result.st_mtim = {attributes.mtime.seconds, attributes.mtime.nanoseconds};
  result.st_ctim = {attributes.ctime.seconds, attributes.ctime.nanoseconds};
  return result;
}

namespace {

struct statx_timestamp toTimestamp(const Time& time) {
  return {.tv_sec = time.seconds, .tv_nsec = time.nanoseconds};
}

struct statx toStatx(const Attributes& attributes) {
  auto plain = toStat(attributes);
  struct statx result{};
  result.stx_mask = STATX_BASIC_STATS | STATX_BTIME;
  result.stx_blksize = static_cast<uint32_t>(plain.st_blksize);
  result.stx_nlink = attributes.links;
  result.stx_uid = attributes.uid;
  result.stx_gid = attributes.gid;
  result.stx_mode = static_cast<uint16_t>(attributes.mode);
  result.stx_ino = plain.st_ino;
  result.stx_size = attributes.sizeBytes;
  result.stx_blocks = static_cast<uint64_t>(plain.st_blocks);
  result.stx_atime = toTimestamp(attributes.atime);
  result.stx_btime = toTimestamp(attributes.btime);
  result.stx_ctime = toTimestamp(attributes.ctime);
  result.stx_mtime = toTimestamp(attributes.mtime);
  result.stx_rdev_major = major(plain.st_rdev);
  result.stx_rdev_minor = minor(plain.st_rdev);
  return result;
}

std::vector<uint32_t> groupsOf(fuse_req_t request) {
  std::vector<uint32_t> groups(64);
  int count = fuse_req_getgroups(request, static_cast<int>(groups.size()), groups.data());
  if (count > static_cast<int>(groups.size())) {
    groups.resize(std::min<uint32_t>(count, kGroupsMax));
    count = fuse_req_getgroups(request, static_cast<int>(groups.size()), groups.data());
  }
  groups.resize(std::clamp<int>(count, 0, static_cast<int>(groups.size())));
  return groups;
}

// True if the caller's groups may decide whether this request clears a set-group-ID bit.
bool mayClearSetGroupId(Inodes& inodes) {
  using enum RequestKind;
  const auto beginning = requestBeginning();
  if (beginning.kind != kSetattr && beginning.kind != kWrite && beginning.kind != kFallocate)
    return false;
  const auto inode = inodes.findCached(inodes.ofNode(beginning.node));
  if (!inode) return true;
  const auto state = AttributeView(*inode).snapshot();
  return isSetGroupIdWithoutExecute(state.attributes.mode) ||
         (beginning.kind == kSetattr && !state.isCached);
}

// Reading the groups is slow, so they are included only where the MDS checks a change against them.
Identity callerOf(fuse_req_t request, Client& client, const fuse_ctx& context) {
  Identity caller{.uid = context.uid, .gid = context.gid};
  if (caller.uid == 0) return caller;
  if (mayClearSetGroupId(client.inodes())) return {caller.uid, caller.gid, groupsOf(request)};
  if (!client.key().needsGroups()) return caller;
  using enum RequestKind;
  const RequestKind kind = requestBeginning().kind;
  if (mayChangeLeasedEntry(kind) || kind == kMknod || kind == kMkdir || kind == kSymlink ||
      kind == kCreate || kind == kFallocate || kind == kOther)
    caller.groups = groupsOf(request);
  return caller;
}

}  // namespace

Request::Request(fuse_req_t request, FuseMount& mount, const fuse_ctx& context)
    : CallContext(mount.client(), callerOf(request, mount.client(), context), context.umask),
      request_(request),
      mount_(mount),
      caller_(context.pid),
      overUring_(fuse_req_is_uring(request)),
      number_(ReceiveLoop::currentRequest()),
      ring_(overUring_ ? RestoreWaits::thisRing(mount.kernelFeatures().uringQueueDepth)
                       : RestoreWaits::Ring{}) {}

RequestPtr Request::begin(fuse_req_t raw, bool interruptible) {
  auto request = std::make_shared<Request>(raw, mountOf(raw), *fuse_req_ctx(raw));
  auto beginning = requestBeginning();
  request->kind_ = beginning.kind;
  request->node_ = beginning.node;
  request->charge_ = takeRequestCharge();
  request->interruptible_ = interruptible && request->caller_ != 0;
  if (request->interruptible_) begun = request;
  if (followsEarlierReplies(request->kind_))
    request->mount_.invalidator().leases().callerReturned(request->caller_);
  return request;
}

void Request::handlerReturned() {
  if (auto request = std::move(begun)) request->mount_.inFlight().enter(*request);
}

Request::~Request() {
  error(EIO);
}  // dropped unanswered: the mount ends

bool Request::claim(int error, uint64_t bytes) {
  if (answered_.exchange(true)) return false;
  if (interruptible_) mount_.inFlight().leave(*this);
  auto took = std::chrono::steady_clock::now() - begunAt_;
  client().statistics().of(kind_).add(took, error != 0);
  if (charge_.caller) {
    charge_.event.bytes = bytes;
    charge_.event.begun = begunAt_ - charge_.event.throttled;
    charge_.event.ended = begunAt_ + took;
    client().activity().count(*charge_.caller, charge_.event);
  }
  log(error, took);
  place_.reset();
  pages_.reset();
  return true;
}

// Level debug tells of requests that failed, trace of all.
void Request::log(int error, std::chrono::nanoseconds took) const {
  auto level = error != 0 ? spdlog::level::debug : spdlog::level::trace;
  if (!spdlog::should_log(level)) return;
  spdlog::log(level, "{} in {:#x} by process {}: {} after {} us",
              kRequestNames[static_cast<size_t>(kind_)], client().inodes().ofNode(node_).value,
              caller_, error != 0 ? std::strerror(error) : "done", took.count() / 1000);
}

BufferPool::Buffer Request::answerBuffer() {
  char* memory;
  size_t bytes;
  if (fuse_req_get_payload(request_, &memory, &bytes, nullptr) != 0 || bytes < kRequestBytesMax)
    return mount_.buffers().takeShifted();
  BufferPool::Buffer buffer(reinterpret_cast<std::byte*>(memory), [](std::byte*) {});
  lendMemory(buffer);
  return buffer;
}

void Request::giveUp() {
  CallContext::giveUp();
  // Lookups now wait for the outcome of the mutation, but leased entries would pass them by.
  // InterruptWatch calls this again.
  if (mayChangeLeasedEntry(kind_) && client().abandonedChanges().anyMetadata() &&
      mount_.invalidator().leases().isAnyValid())
    return;
  if (!hasLentMemory() && !ignoresKill_) error(EINTR);
}

void Request::timeOut() {
  timedOut_ = true;
  giveUp();
}

// Each call to a server has a timeout of its own, but calls on one file can queue behind each other.
bool Request::isOverdue() const {
  return !endsAtSignal() && client().timesOutAfter(age()) && needsDownOst();
}

bool Request::needsDownOst() const {
  const auto inode = client().inodes().find(client().inodes().ofNode(node_));
  return inode && client().files().context().needsDownOst(*inode);
}

Identity Request::identityWithGroups() {
  if (!groups_) groups_ = groupsOf(request_);
  return {.uid = identity().uid, .gid = identity().gid, .groups = *groups_};
}

bool Request::blocksMoveFrom(fuse_ino_t directory) const {
  using enum RequestKind;
  if (kind_ == kRename && newParent_ != node_) return true;
  const bool creates = kind_ == kMknod || kind_ == kMkdir || kind_ == kSymlink || kind_ == kCreate;
  return (creates || mayChangeLeasedEntry(kind_)) &&
         (node_ == directory || newParent_ == directory);
}

int Request::processId() const {
  return processOf(caller_);
}

int Request::processGroup() const {
  return caller_ == 0 ? 0 : std::max(getpgid(caller_), 0);
}

int Request::processSession() const {
  return caller_ == 0 ? 0 : std::max(getsid(caller_), 0);
}

bool Request::isKilled() const {
  return answered() || callerState(caller_).killed;
}

bool Request::seesResult() const {
  return !isKilled() && closeCauseOf(caller_) == CloseCause::kCall;
}

bool Request::isLastAttempt() {
  return mount_.secondTries().has(caller_);
}

void Request::holdOpen(const InodePtr& inode, const Answer<Done>& answer) {
  mount_.secondTries().keep(caller_, inode, answer);
}

Places::Place Request::admitRestoreWait() {
  return mount_.restoreWaits().admit(readsAhead_, ring_);
}

Answer<Done> Request::replyWithStatus() {
  return [self = shared_from_this()](Status status) { self->error(status.errnoOrZero()); };
}

void Request::error(int code) {
  if (code == EINTR && timedOut_) code = timeoutError_;
  if (!claim(code)) return;
  if (code == ESTALE && caller_ != 0) mount_.secondTries().refused(caller_);
  fuse_reply_err(request_, errorThatKeepsMounts(code));
}

// After EINTR the kernel drops the entries of an unlink, rmdir or rename, and before Linux 6.5 also
// the entry that it was revalidating. That detaches all mounts at or below them. It keeps them
// after ENOMEM. Only killed callers get EINTR here, so no program sees the difference.
int Request::errorThatKeepsMounts(int code) const {
  using enum RequestKind;
  const bool removes = kind_ == kUnlink || kind_ == kRmdir || kind_ == kRename;
  const bool keeps = kind_ == kLookup || removes;
  return code == EINTR && keeps ? ENOMEM : code;
}

bool Request::succeed() {
  return claim() && fuse_reply_err(request_, 0) == 0;
}

namespace {

// How long the kernel may cache a reply, in seconds.
double attributesTimeout(FuseMount& mount, Inode& inode, const Inodes::Taken& taken,
                         const Coherence::Answering& answering) {
  const bool lasts = mount.isSnapshot() || Client::admitsAttributes(inode, taken, answering);
  return lasts ? Coherence::kForeverSeconds : 0.0;
}

}  // namespace

fuse_entry_param entryOf(FuseMount& mount, Inode& inode, const Inodes::Taken& taken,
                         const ToldName& name, const Coherence::Answering& answering) {
  fuse_entry_param entry{};
  entry.ino = mount.client().inodes().nodeOf(inode.id);
  entry.generation = 0;  // numbers are never reused
  entry.attr = toStat(taken.attributes);
  inode.shownSizeBytes = taken.attributes.sizeBytes;
  const bool isDirectory = S_ISDIR(entry.attr.st_mode);
  mount.toldDirectories().tell({name.directory, name.name}, isDirectory ? inode.id : kNoInode);
  if (isDirectory && name.name != "." && name.name != "..")
    mount.movedDirectories().add({name.directory, inode.id});
  entry.attr_timeout = attributesTimeout(mount, inode, taken, answering);
  if (mount.isSnapshot()) entry.entry_timeout = Coherence::kForeverSeconds;
  return entry;
}

// The kernel takes over what an answer to a change says of an inode, even if it was made to forget
// that since the answer left: only those to questions have a version to compare (fuse_iget() and
// fuse_do_setattr() in fs/fuse). Of an inode that is new to it, see Invalidator::invalidate.
Inodes::Taken Request::withoutRace(Inode& inode, Inodes::Taken taken) const {
  bool question = kind_ == RequestKind::kLookup || kind_ == RequestKind::kGetattr;
  if (!question) AttributeView(inode).adjustMutationReply(taken);
  return taken;
}

void Request::entry(const Result<ops::Entry>& found) {
  if (!found) return error(found.error().code());
  if (!found->inode) return noEntry(found->name);
  // An epoch opens each file once. A lease would not help it, and would delay recalls.
  const bool pays = kind_ == RequestKind::kLookup &&
                    (S_ISDIR(found->taken.attributes.mode) ||
                     mount_.invalidator().leases().isRepeated(found->inode->id));
  const bool mayLease = pays && leaseDuration(*found).count() != 0;
  if (!mayLease || !overUring_) return replyWithEntry(*found, mayLease);
  // A ring's own thread submits its replies later, but a lease must know when the kernel has it.
  mount_.invalidator().leases().post(
      [self = shared_from_this(), entry = *found] { self->replyWithEntry(entry, true); });
}

// Only for an inode that the kernel has looked up before, and whose entry has been in the table
// since before this request.
NameLeases::Clock::duration Request::leaseDuration(const ops::Entry& found) const {
  if (!mount_.invalidator().leases().isOn() || client().abandonedChanges().anyMetadata() ||
      !client().inodes().isLookedUp(found.inode->id))
    return {};
  const auto cached = client().inodes().entries().find({found.name.directory, found.name.name});
  if (!cached || cached->target.inode != found.inode->id) return {};
  const bool isDirectory = S_ISDIR(found.taken.attributes.mode);
  if (!isDirectory && cached->target.foreign) return {};
  auto quiet = begunAt_ - cached->quietSince;
  if (isDirectory)
    quiet = std::max(quiet,
                     quietByCtime(client(), mount_.invalidator().leases(), found.name.directory));
  const auto duration = NameLeases::durationAfter(
      quiet, isDirectory ? NameLeases::kDurationMax : NameLeases::kShortDurationMax);
  return client().coherence().mayCacheFor(duration) ? duration : NameLeases::Clock::duration();
}

void Request::replyWithEntry(const ops::Entry& found, bool mayLease) {
  auto& inode = found.inode;
  if (!claim()) return client().inodes().dropIfUnused(inode->id);
  auto& leases = mount_.invalidator().leases();
  const auto duration = mayLease ? leaseDuration(found) : NameLeases::Clock::duration();
  auto lease = duration.count() == 0 ? nullptr
                                     : leases.grant({found.name.directory, found.name.name},
                                                    inode->id, caller_, duration);
  if (lease && leaseDuration(found) < duration) leases.cancel(std::exchange(lease, nullptr));
  auto taken = withoutRace(*inode, found.taken);
  client().inodes().addLookup(inode);
  Coherence::Answering answering(client().coherence());
  auto entry = entryOf(mount_, *inode, taken, found.name, answering);
  if (lease) entry.entry_timeout = std::chrono::duration<double>(duration).count();
  if (fuse_reply_entry(request_, &entry) != 0) client().inodes().forget(inode->id, 1);
  if (lease) leases.delivered(lease);
}

void Request::noEntry(const ToldName& name) {
  if (!claim()) return;
  mount_.toldDirectories().tell({name.directory, name.name}, kNoInode);
  const fuse_entry_param absent{.entry_timeout = Coherence::kForeverSeconds};
  if (mount_.isSnapshot())
    fuse_reply_entry(request_, &absent);
  else
    fuse_reply_err(request_, ENOENT);
}

bool Request::created(const ops::Entry& entry, const fuse_file_info& file,
                      const Coherence::Answering& answering) {
  if (!claim()) return false;
  auto& inode = entry.inode;
  auto taken = withoutRace(*inode, entry.taken);
  client().inodes().addLookup(inode);
  auto reply = entryOf(mount_, *inode, taken, entry.name, answering);
  if (fuse_reply_create(request_, &reply, &file) == 0) return true;
  client().inodes().forget(inode->id, 1);
  return false;
}

bool Request::opened(const fuse_file_info& file) {
  return claim() && fuse_reply_open(request_, &file) == 0;
}

bool Request::correctsSizeFirst(Inode& inode, const Inodes::Taken& taken, AttributesReply again) {
  if (kind_ != RequestKind::kGetattr || taken.estimated || std::exchange(isSizeCorrected_, true))
    return false;
  auto& sizes = mount_.inheritedSizes();
  const bool extends = sizes.needsExtension(inode.id, begunAt_);
  const bool waits = sizes.mayBeTooLarge(inode, begunAt_);
  if (!extends && !waits) return false;
  // A recall may come meanwhile, so the kernel must not keep the attributes.
  auto reply = makeWaiter([self = shared_from_this(), kept = client().inodes().obtain(inode.id),
                           attributes = taken.attributes, again] {
    ((*self).*again)(*kept, {.attributes = attributes, .current = false});
  });
  if (extends) mount_.invalidator().extend(inode.id, taken.attributes.sizeBytes, [reply] {});
  if (waits) sizes.afterTakeover([reply] {});
  return true;
}

void Request::attributes(Inode& inode, const Inodes::Taken& taken) {
  if (correctsSizeFirst(inode, taken, &Request::attributes) || !claim()) return;
  const auto shown = withoutRace(inode, taken);
  auto attributes = toStat(shown.attributes);
  inode.shownSizeBytes = shown.attributes.sizeBytes;
  Coherence::Answering answering(client().coherence());
  fuse_reply_attr(request_, &attributes, attributesTimeout(mount_, inode, shown, answering));
}

void Request::attributesWithBirth(Inode& inode, const Inodes::Taken& taken) {
  if (correctsSizeFirst(inode, taken, &Request::attributesWithBirth) || !claim()) return;
  auto attributes = toStatx(taken.attributes);
  inode.shownSizeBytes = taken.attributes.sizeBytes;
  Coherence::Answering answering(client().coherence());
  fuse_reply_statx(request_, 0, &attributes, attributesTimeout(mount_, inode, taken, answering));
}

Answer<Inodes::Taken> Request::replyToStat(InodePtr inode, AttributesReply reply) {
  return [this, self = shared_from_this(), inode = std::move(inode),
          reply](Result<Inodes::Taken> taken) {
    if (!taken) return error(taken.error().code());
    if (taken->estimated ||
        mount_.resizes().mayReply({inode->id, caller_, begunAt_}, Resizes::Clock::now()))
      return (this->*reply)(*inode, *taken);
    taken->current = false;  // a recall may come meanwhile
    constexpr std::chrono::nanoseconds kPauseMin = std::chrono::microseconds(250);
    constexpr std::chrono::nanoseconds kPauseMax = std::chrono::milliseconds(10);
    client().alarms().after(std::clamp(age() / 8, kPauseMin, kPauseMax),
                            [again = replyToStat(inode, reply), taken] { again(taken); });
  };
}

void Request::link(const std::string& target) {
  if (claim()) fuse_reply_readlink(request_, target.c_str());
}

bool Request::bytes(std::span<const std::byte> data) {
  return claim() &&
         fuse_reply_buf(request_, reinterpret_cast<const char*>(data.data()), data.size()) == 0;
}

// Only of a single part libfuse sees that it is in the ring already.
void Request::read(std::span<const iovec> parts) {
  size_t bytes = 0;
  for (auto& part : parts) bytes += part.iov_len;
  client().statistics().of(kind_).bytes += bytes;
  if (!claim(0, bytes)) return;
  if (parts.size() == 1)
    fuse_reply_buf(request_, static_cast<const char*>(parts[0].iov_base), bytes);
  else
    fuse_reply_iov(request_, parts.data(), static_cast<int>(parts.size()));
}

void Request::written(size_t bytes) {
  client().statistics().of(kind_).bytes += bytes;
  if (claim(0, bytes)) fuse_reply_write(request_, bytes);
}

void Request::found(uint64_t offset) {
  if (claim()) fuse_reply_lseek(request_, static_cast<off_t>(offset));
}

void Request::ioctlDone(std::span<const std::byte> result) {
  if (claim()) fuse_reply_ioctl(request_, 0, result.data(), result.size());
}

void Request::statfs(const FsStats& stats) {
  if (!claim()) return;
  struct statvfs reply{};
  reply.f_bsize = kPreferredBytes;
  reply.f_frsize = 4096;
  reply.f_blocks = stats.totalBytes / reply.f_frsize;
  reply.f_bfree = stats.freeBytes / reply.f_frsize;
  reply.f_bavail = stats.availableBytes / reply.f_frsize;
  reply.f_files = stats.files;
  reply.f_ffree = reply.f_favail = stats.freeFiles;
  reply.f_namemax = kNameBytesMax;
  fuse_reply_statfs(request_, &reply);
}

void Request::lock(const std::optional<FileLock>& found) {
  if (!claim()) return;
  struct flock reply{};
  reply.l_type = F_UNLCK;
  if (found) {
    reply.l_type = found->mode == LockMode::kExclusive ? F_WRLCK : F_RDLCK;
    reply.l_start = static_cast<off_t>(found->range.first);
    bool toEnd = found->range.last == kLockLastByte;
    reply.l_len = toEnd ? 0 : static_cast<off_t>(found->range.last - found->range.first + 1);
    reply.l_pid = static_cast<pid_t>(found->process);
  }
  fuse_reply_lock(request_, &reply);
}

void Request::xattr(const std::string& value, size_t size) {
  if (!claim()) return;
  if (size == 0)
    fuse_reply_xattr(request_, value.size());
  else if (value.size() > size)
    fuse_reply_err(request_, ERANGE);
  else
    fuse_reply_buf(request_, value.data(), value.size());
}

FuseMount& mountOf(fuse_req_t request) {
  return *static_cast<FuseMount*>(fuse_req_userdata(request));
}

InodeId inodeOf(fuse_req_t request, fuse_ino_t node) {
  return mountOf(request).client().inodes().ofNode(node);
}

}  // namespace trainfs::client
