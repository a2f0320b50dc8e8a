// What the product's code gets in place of the system: the clock, io_uring, the system calls of the
// object store, and the object index. The linker puts them in (see meson.build).
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <string_view>
#include <utility>

#include "base/file_extents.h"
#include "chain_sim/server.h"
#include "oss/disk/set_aside.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::chain_sim {

namespace {

constexpr int kFirstDescriptor = 1000;

std::optional<ObjectId> objectOfPath(std::string_view path) {
  return parseObjectIdHex(path.substr(path.rfind('/') + 1));
}

int withErrno(int result) {
  if (result >= 0) return result;
  errno = -result;
  return -1;
}

}  // namespace

struct Server::Operation {
  uint8_t code = 0;
  int descriptor = 0, openFlags = 0;
  uint64_t offset = 0, address = 0;
  uint32_t length = 0;
};

// An operation takes effect when it is submitted or when it completes. In the second case a kill
// prevents it.
void Server::submit(const io_uring_sqe& entry) {
  auto* completion = reinterpret_cast<Completion*>(entry.user_data);
  if (entry.opcode == IORING_OP_NOP)
    return after(world.latency(10us), [completion] { completion->completed(0); });
  if (entry.opcode == IORING_OP_TIMEOUT) {
    const auto* time = reinterpret_cast<const __kernel_timespec*>(entry.addr);
    const Duration delay((time->tv_sec * 1'000'000) + (time->tv_nsec / 1000));
    return after(delay + world.upTo(50us), [completion] { completion->completed(-ETIME); });
  }
  const Operation operation{.code = entry.opcode,
                            .descriptor = entry.fd,
                            .openFlags = static_cast<int>(entry.open_flags),
                            .offset = entry.off,
                            .address = entry.addr,
                            .length = entry.len};
  const Duration delay = world.latency(entry.opcode == IORING_OP_FSYNC ? 200us : 50us);
  if (world.chance(50))
    return after(delay,
                 [completion, result = execute(operation)] { completion->completed(result); });
  after(delay, [this, completion, operation] { completion->completed(execute(operation)); });
}

int Server::execute(const Operation& operation) {
  auto* data = reinterpret_cast<std::byte*>(operation.address);
  const auto* path = reinterpret_cast<const char*>(operation.address);
  if (operation.code == IORING_OP_OPENAT) return open(path, operation.openFlags);
  if (operation.code == IORING_OP_UNLINKAT) {
    world.trace("OST %u unlinks object %u", node.ost, numberOf(*objectOfPath(path)));
    return node.disk.unlink(*objectOfPath(path));
  }
  const auto& [file, isLeafDirectory] = openFiles_.at(operation.descriptor - kFirstDescriptor);
  const uint32_t first = cellsBefore(operation.offset);
  const bool reads = operation.code == IORING_OP_READ;
  if (uint32_t& failing = reads ? node.disk.failingReads : node.disk.failingWrites;
      failing > 0 && (reads || operation.code == IORING_OP_WRITE)) {
    --failing;
    world.trace("FAULT: OST %u gets EIO for a %s", node.ost, reads ? "read" : "write");
    return -EIO;
  }
  switch (operation.code) {
    case IORING_OP_READ: {
      const uint32_t end = std::min(file->cells, cellsBefore(operation.offset + operation.length));
      file->read(first, end, data);
      return first < end ? static_cast<int>(kBorders[end] - kBorders[first]) : 0;
    }
    case IORING_OP_WRITE: {
      const int result = node.disk.write(*file, operation.offset, {data, operation.length});
      if (world.tracing)
        world.trace("OST %u writes from cell %u: %s%s", node.ost, first, file->describe().c_str(),
                    result < 0 ? ", ENOSPC" : "");
      if (result < 0) cluster.noteDoubt(node.disk);
      return result;
    }
    case IORING_OP_FALLOCATE:
      for (uint32_t cell = first; cell < cellsBefore(operation.offset + operation.address); ++cell)
        file->set(cell, 0);
      node.disk.changed = true;
      return 0;
    case IORING_OP_FSYNC:
      if (isLeafDirectory) node.disk.syncNames();
      if (file && world.weakened != Rule::kFlush) file->flush();
      return 0;
    default:
      world.fail(text("io_uring operation %u is not simulated", operation.code));
      return -EINVAL;
  }
}

int Server::open(const char* path, int flags) {
  OpenFile opened;
  if (const auto object = objectOfPath(path)) {
    opened.file = node.disk.find(*object);
    if (opened.file && (flags & O_EXCL) != 0) return -EEXIST;
    if (!opened.file && (flags & O_CREAT) == 0) return -ENOENT;
    if (!opened.file) opened.file = node.disk.create(*object);
  } else {
    opened.isLeafDirectory = std::strlen(path) == std::strlen("/ost/objects/00/00");
  }
  openFiles_.push_back(std::move(opened));
  return kFirstDescriptor + static_cast<int>(openFiles_.size()) - 1;
}

const FilePtr& Server::fileOf(int descriptor) {
  return openFiles_.at(descriptor - kFirstDescriptor).file;
}

void Server::commit(oss::IndexChange change, oss::ObjectIndex::Done done) {
  commits_.push_back({std::move(change), std::move(done)});
  if (!committing_) commitNext();
}

// One atomic transaction takes all changes that are waiting when it starts.
void Server::commitNext() {
  committing_ = !commits_.empty();
  if (!committing_) return;
  after(world.latency(200us), [this, count = commits_.size()] {
    for (size_t i = 0; i < count; ++i) {
      node.disk.apply(commits_[i].change);
      commits_[i].done(0);
    }
    commits_.erase(commits_.begin(), commits_.begin() + static_cast<ptrdiff_t>(count));
    commitNext();
  });
}

// ---- the C and C++ libraries ----

std::chrono::steady_clock::time_point simulatedNow() asm(
    "__wrap__ZNSt6chrono3_V212steady_clock3nowEv");
int simulatedOpen(const char* path, int flags, ...) asm("__wrap_open64");
int simulatedClose(int descriptor) asm("__wrap_close");
int simulatedMkdir(const char* path, mode_t mode) asm("__wrap_mkdir");
int simulatedAccess(const char* path, int mode) asm("__wrap_access");
int simulatedFstat(int descriptor, struct stat* attributes) asm("__wrap_fstat64");
int simulatedFtruncate(int descriptor, off_t sizeBytes) asm("__wrap_ftruncate64");
off_t simulatedLseek(int descriptor, off_t offsetBytes, int whence) asm("__wrap_lseek64");
int simulatedFutimens(int descriptor, const timespec* times) asm("__wrap_futimens");

std::chrono::steady_clock::time_point simulatedNow() {
  return std::chrono::steady_clock::time_point(World::current().now());
}

int simulatedOpen(const char* path, int flags, ...) {
  return withErrno(Server::current().open(path, flags));
}

int simulatedClose(int descriptor) {
  return 0;
}

int simulatedMkdir(const char* path, mode_t mode) {
  return withErrno(-EEXIST);
}

int simulatedAccess(const char* path, int mode) {
  const auto object = objectOfPath(path);
  return withErrno(!object || Server::current().node.disk.find(*object) ? 0 : -ENOENT);
}

int simulatedFstat(int descriptor, struct stat* attributes) {
  const File& file = *Server::current().fileOf(descriptor);
  *attributes = {};
  attributes->st_size = static_cast<off_t>(kBorders[file.cells]);
  attributes->st_blocks = attributes->st_size / 512;
  attributes->st_mtim = file.mtime;
  return 0;
}

int simulatedFtruncate(int descriptor, off_t sizeBytes) {
  Server& server = Server::current();
  server.world.trace("OST %u resizes to %u cells", server.node.ost, cellsBefore(sizeBytes));
  server.fileOf(descriptor)->resize(cellsBefore(sizeBytes));
  server.node.disk.changed = true;
  return 0;
}

off_t simulatedLseek(int descriptor, off_t offsetBytes, int whence) {
  const File& file = *Server::current().fileOf(descriptor);
  uint32_t cell = cellsBefore(offsetBytes);
  if (cell >= file.cells) return withErrno(-ENXIO);
  while (cell < file.cells && (file.values[cell] == 0) != (whence == SEEK_HOLE)) ++cell;
  if (cell == file.cells && whence == SEEK_DATA) return withErrno(-ENXIO);
  return std::max(offsetBytes, static_cast<off_t>(kBorders[cell]));
}

int simulatedFutimens(int descriptor, const timespec* times) {
  Server::current().fileOf(descriptor)->mtime = times[1];
  return 0;
}

}  // namespace trainfs::chain_sim

// ---- src/base ----

namespace trainfs {

class RingBackend {};

IoBackend defaultIoBackend() {
  return {};
}

Ring::Ring(uint32_t entries, uint32_t spinMicroseconds, IoBackend backend) : spinner_(0) {}
Ring::~Ring() = default;

io_uring_sqe* Ring::take() {
  return chain_sim::Server::current().takeEntry();
}

// Completions are events of the World.
unsigned Ring::run(std::chrono::milliseconds timeout) {
  return 0;
}

Waker::Waker(Ring& ring, std::function<void()> onWake) : ring_(ring), onWake_(std::move(onWake)) {}
Waker::~Waker() = default;

void Waker::wake() {
  io_uring_sqe* entry = ring_.take();
  io_uring_prep_nop(entry);
  Ring::attach(entry, this);
}

void Waker::completed(int result) {
  onWake_();
}

bool preallocatesSpeculatively(const char* directory) {
  return false;
}

Result<uint64_t> bytesUsedWithinSize(int fd) {
  return Errno(EOPNOTSUPP);
}

}  // namespace trainfs

// ---- src/oss ----

namespace trainfs::oss {

bool isCached(int file, FileRange range) {
  return false;
}

Eviction evictFromCache(int /*file*/, uint64_t /*sizeBytes*/) {
  return Eviction::kUncertain;
}

// Nothing reads such a file again, so the simulated disk does not keep it.
int setAside(const std::string& /*target*/, const std::vector<std::string>& files,
             std::chrono::sys_seconds /*now*/) {
  chain_sim::Server& server = chain_sim::Server::current();
  server.world.trace("OST %u sets %zu objects aside", server.node.ost, files.size());
  return 0;
}

// `note` says how the last run has ended.
ObjectIndex::ObjectIndex(const std::string& directory, const std::string& note, uint64_t boot,
                         bool olderCopy, uint64_t mapBytes)
    : note_(note),
      verifier_(boot),
      foundUnclean_(note != "stop"),
      lostUnsynced_(note == "power cut") {}
ObjectIndex::~ObjectIndex() = default;

void ObjectIndex::change(IndexChange change, Done done) {
  chain_sim::Server::current().commit(std::move(change), std::move(done));
}

void ObjectIndex::disownUnsynced() {
  chain_sim::World::current().fail("the store reports lost writes, but no flush has failed");
}

// A simulated server cannot block.
Status ObjectIndex::changeAndWait(std::vector<IndexChange> changes) {
  return Errno(EOPNOTSUPP);
}

Result<ObjectIndex::Found> ObjectIndex::Reader::find(const ObjectId& object) {
  const auto& records = chain_sim::Server::current().node.disk.records;
  const auto found = records.find(object);
  if (found == records.end()) return Errno(ENOENT);
  return found->second;
}

Result<std::vector<uint64_t>> ObjectIndex::Reader::sums(const ObjectId& object, uint64_t chunk) {
  if (chunk == kUnprovenListChunk)
    return chain_sim::Server::current().node.disk.unprovenLists[object];
  if (chunk != kDirtyListChunk) return std::vector<uint64_t>();
  return chain_sim::Server::current().node.disk.dirtyLists.at(object);
}

Result<uint64_t> ObjectIndex::Reader::nextChunk(const ObjectId& object, uint64_t chunk) {
  return ~uint64_t{0};
}

Result<std::string> ObjectIndex::Reader::get(const std::string& key) {
  const auto& marks = chain_sim::Server::current().node.disk.marks;
  const auto found = marks.find(key);
  if (found == marks.end()) return Errno(ENOENT);
  return found->second;
}

Result<std::vector<std::string>> ObjectIndex::Reader::keys(const std::string& prefix,
                                                           const std::string& from, size_t most) {
  const auto& marks = chain_sim::Server::current().node.disk.marks;
  std::vector<std::string> found;
  for (auto at = marks.lower_bound(from);
       at != marks.end() && at->first.starts_with(prefix) && found.size() < most; ++at)
    found.push_back(at->first);
  return found;
}

// The simulated disk has no reflinks.
Task<bool> ObjectStore::sharesBlocks(ObjectId /*id*/, FileRange /*range*/) {
  co_return false;
}

Task<bool> ObjectStore::canClone(ObjectId /*source*/, ObjectId /*target*/,
                                 uint64_t /*offsetBytes*/) {
  co_return false;
}

Task<Result<ObjectStore::Cloned>> ObjectStore::clone(ObjectId /*source*/, ObjectId /*target*/,
                                                     uint64_t /*offsetBytes*/,
                                                     const MayCopy& /*mayCopy*/,
                                                     Admission /*admission*/) {
  co_return Errno(EOPNOTSUPP);
}

}  // namespace trainfs::oss
