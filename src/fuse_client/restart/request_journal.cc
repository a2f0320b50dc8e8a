#include "fuse_client/restart/request_journal.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <stdexcept>
#include <thread>

namespace trainfs::client {

namespace {

constexpr uint64_t kInterruptBit = 1;  // FUSE_INT_REQ_BIT
constexpr int32_t kNotifyResend = 7;   // Linux 6.9, which is newer than some distributions' headers
constexpr uint64_t kResentBit = uint64_t{1} << 63;  // FUSE_UNIQUE_RESEND

template <typename Value>
iovec partOf(Value& value) {
  return {&value, sizeof value};
}

// The kernel looks the request up for the reply to an interrupt, and then ignores a reply without
// an error.
bool kernelWaitsFor(int device, uint64_t request) {
  const fuse_out_header probe{.len = sizeof probe, .error = 0, .unique = request | kInterruptBit};
  return write(device, &probe, sizeof probe) >= 0 || errno != ENOENT;
}

// The kernel queues all requests again that have no reply, under new numbers.
bool resendAll(int device) {
  const fuse_out_header notice{.len = sizeof notice, .error = kNotifyResend, .unique = 0};
  return write(device, &notice, sizeof notice) >= 0;
}

// This notification never blocks.
void invalidateAttributesOf(int device, uint64_t node) {
  struct {
    fuse_out_header header;
    fuse_notify_inval_inode_out inode;
  } notice{{.len = sizeof notice, .error = FUSE_NOTIFY_INVAL_INODE, .unique = 0},
           {.ino = node, .off = -1, .len = 0}};
  (void)!write(device, &notice, sizeof notice);
}

// Of an ioctl, whose record may lack a part of it.
RequestRecord withoutArgument(RequestRecord request) {
  struct {
    fuse_in_header header;
    fuse_ioctl_in call;
  } start{};
  std::memcpy(&start, request.bytes.data(), sizeof start);
  start.header.len = sizeof start;
  start.call.in_size = 0;
  std::memcpy(request.bytes.data(), &start, sizeof start);
  return request;
}

}  // namespace

ssize_t RequestJournal::receive(int device, std::span<std::byte> buffer,
                                Recorded<RequestRecord>& spare) {
  if (!spare && isEnabled_) spare = Recorded<RequestRecord>(&records_.file());
  if (!spare) return read(device, buffer.data(), buffer.size());
  auto& start = spare->bytes;
  const std::array<iovec, 2> parts{
      {partOf(start), {&buffer[start.size()], buffer.size() - start.size()}}};
  const ssize_t bytes = readv(device, parts.data(), parts.size());
  if (bytes <= 0) return bytes;
  std::memcpy(buffer.data(), start.data(), std::min<size_t>(bytes, start.size()));
  const fuse_in_header header = headerOf(*spare);
  if (header.opcode == FUSE_INIT) {
    auto& init = records_.mount().initRequest;
    std::memcpy(init.data(), start.data(), init.size());
    initRequest_ = header.unique;
  }
  if (classOf(*spare) == RequestClass::kNoReply)
    spare.clear();
  else
    spare = add(header.unique, std::move(spare));
  return bytes;
}

ssize_t RequestJournal::send(int device, std::span<const iovec> parts) {
  const auto count = static_cast<int>(parts.size());
  fuse_out_header header{};
  std::memcpy(&header, parts.front().iov_base, sizeof header);
  // A notification can block, so it does not count as inside the gate.
  if (header.unique == 0) return writev(device, parts.data(), count);
  if (header.unique == initRequest_.load(std::memory_order_relaxed) && parts.size() == 2) {
    initRequest_ = 0;
    fuse_init_out reply{};
    std::memcpy(&reply, parts[1].iov_base, std::min(sizeof reply, parts[1].iov_len));
    MountRecord& mount = records_.mount();
    initMatches_ = mount.initFlags == reply.flags && mount.initFlags2 == reply.flags2;
    if (repeatsInit_) return header.len;
    mount.initFlags = reply.flags;
    mount.initFlags2 = reply.flags2;
  }
  replies_.enter();
  const ssize_t bytes = writev(device, parts.data(), count);
  const int error = errno;
  remove(header.unique);
  replies_.leave();
  errno = error;
  return bytes;
}

Recorded<RequestRecord> RequestJournal::add(uint64_t request, Recorded<RequestRecord> record) {
  Shard& shard = shardOf(request);
  const MutexLock lock(shard.mutex);
  shard.requests[request] = std::move(record);
  if (shard.spares.empty()) return {};
  auto spare = std::move(shard.spares.back());
  shard.spares.pop_back();
  return spare;
}

void RequestJournal::remove(uint64_t request) {
  Shard& shard = shardOf(request);
  const MutexLock lock(shard.mutex);
  auto entry = shard.requests.extract(request);
  if (!entry || shard.spares.size() == kShardSparesMax) return;
  entry.mapped().clear();
  shard.spares.push_back(std::move(entry.mapped()));
}

std::vector<RequestRecord> RequestJournal::all() {
  std::vector<RequestRecord> requests;
  for (Shard& shard : shards_) {
    const MutexLock lock(shard.mutex);
    for (const auto& [number, record] : shard.requests) requests.push_back(*record);
  }
  std::ranges::sort(requests, {}, [](const auto& request) { return headerOf(request).unique; });
  return requests;
}

std::set<uint64_t> RequestJournal::pending(RequestClass wanted) {
  std::set<uint64_t> requests;
  for (Shard& shard : shards_) {
    const MutexLock lock(shard.mutex);
    for (const auto& [number, record] : shard.requests)
      if (classOf(*record) == wanted) requests.insert(number);
  }
  return requests;
}

void RequestJournal::closeReplies() {
  replies_.close();
  while (!replies_.isEmpty()) std::this_thread::yield();
}

void RequestJournal::repeatInit(const std::function<void(std::span<std::byte>)>& process) {
  alignas(uint64_t) auto request = records_.mount().initRequest;
  fuse_in_header header{};
  std::memcpy(&header, request.data(), sizeof header);
  repeatsInit_ = true;
  initRequest_ = header.unique;
  process(std::span(request).first(std::min<size_t>(header.len, request.size())));
  if (!initMatches_)
    throw std::runtime_error(
        "this program needs other FUSE features than the mount has; unmount to switch to it");
}

// A predecessor can die between its reply and the removal of the record.
std::set<uint64_t> RequestJournal::inherit(int device) {
  for (auto& record : records_.file().take<RequestRecord>()) {
    const uint64_t request = headerOf(*record).unique;
    if (classOf(*record) == RequestClass::kNoReply || !kernelWaitsFor(device, request)) continue;
    inherited_.insert(request);
    add(request, std::move(record));
  }
  return inherited_;
}

bool RequestJournal::isInherited(uint64_t request) const {
  return (request & kResentBit) != 0 || inherited_.contains(request);
}

// The caller may look at once whether its change has happened, and the kernel must not answer that
// from its cache. It detaches the mounts on an entry whose lookup fails with any error but ENOMEM.
void RequestJournal::fail(int device, const RequestRecord& request) {
  const fuse_in_header asked = headerOf(request);
  invalidateAttributesOf(device, asked.nodeid);
  fuse_out_header reply{.len = sizeof reply,
                        .error = asked.opcode == FUSE_LOOKUP ? -ENOMEM : -EIO,
                        .unique = asked.unique};
  send(device, std::array{partOf(reply)});
}

RequestJournal::Settled RequestJournal::settle(int device, const Policy& policy) {
  Settled settled;
  std::vector<RequestRecord> withoutData;
  for (const auto& request : all()) {
    const RequestClass type = classOf(request);
    if (type == RequestClass::kRestart) {
      fuse_ioctl_out result{};
      const auto data = policy.restartReply;
      fuse_out_header reply{
          .len = static_cast<uint32_t>(sizeof reply + sizeof result + data.size()),
          .error = 0,
          .unique = headerOf(request).unique};
      send(device, std::array{partOf(reply), partOf(result),
                              iovec{const_cast<std::byte*>(data.data()), data.size()}});
    } else if (usesSharedBuffer(request)) {
      settled.toRepeat.push_back(
          withoutArgument(request));  // Its handler only waits, and fails it.
    } else if (type == RequestClass::kMutation ||
               (!policy.repeats && type != RequestClass::kRelease)) {
      fail(device, request);
      ++settled.failed;
    } else {
      (isWhole(request) ? settled.toRepeat : withoutData).push_back(request);
    }
  }
  if (withoutData.empty()) return settled;
  if (policy.kernelResends && resendAll(device)) {
    for (const auto& request : all()) remove(headerOf(request).unique);
    settled.resent = std::exchange(settled.toRepeat, {}).size() + withoutData.size();
    return settled;
  }
  for (const auto& request : withoutData) fail(device, request);
  settled.failed += withoutData.size();
  return settled;
}

}  // namespace trainfs::client
