// FUSE handlers for reading directories.
#include <sys/stat.h>

#include <algorithm>

#include "client/ops/directory_reader.h"
#include "client/ops/key_access.h"
#include "fuse_client/handlers/fuse_handle.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/kernel/listing_lease.h"

namespace trainfs::client {

namespace {

void closeReader(FuseMount& mount, uint64_t number) {
  const auto entry = mount.handles().take(number);
  if (!entry.directory) return;
  mount.invalidator().leases().listingClosed(entry.directory.get());
  entry.directory->close();
}

void giveReader(Request& request, InodeId directory, fuse_file_info file) {
  auto& handles = request.mount().handles();
  file.fh = handles.nextNumber();
  file.cache_readdir = file.keep_cache = request.mount().isSnapshot();
  auto reader = std::make_shared<ops::DirectoryReader>(request.client(), directory, file.flags);
  const HandleRecord record{.handle = file.fh,
                            .inode = directory,
                            .request = request.number(),
                            .lossMark = reader->lossMark(),
                            .openFlags = file.flags,
                            .isDirectory = true};
  handles.add(file.fh,
              {.record = {request.client().records(), record}, .directory = std::move(reader)});
  if (!request.opened(file)) closeReader(request.mount(), file.fh);
}

void opendir(fuse_req_t req, fuse_ino_t id, fuse_file_info* file) {
  const bool mayWait = mountOf(req).client().key().hasPermissionsChecked();
  auto request = Request::begin(req, mayWait);
  if (declinesOpens(*request)) return;
  const InodeId directory = inodeOf(req, id);
  if (!ops::actsAsOtherUser(*request)) return giveReader(*request, directory, *file);
  ops::checkKeyAccess(request, directory, kMayRead, [=, info = *file](Status allowed) {
    if (!allowed) return request->error(allowed.error().code());
    giveReader(*request, directory, info);
  });
}

void releasedir(fuse_req_t req, fuse_ino_t, fuse_file_info* file) {
  auto request = Request::begin(req, false);
  closeReader(request->mount(), file->fh);
  request->error(0);
}

// One reply to READDIR or READDIRPLUS being put together.
class DirReply final : public ops::DirectorySink {
 public:
  DirReply(RequestPtr request, const void* handle, size_t bytesMax, bool plus)
      : request_(std::move(request)),
        mount_(request_->mount()),
        plus_(plus),
        answering_(mount_.client().coherence()),
        lease_(mount_.client(), mount_.invalidator().leases(), handle, request_->caller()),
        buffer_(mount_.buffers().take()),
        bytes_(reinterpret_cast<char*>(buffer_.get()),
               std::min(bytesMax, mount_.buffers().bufferBytes())) {}

  bool addEntry(ops::Entry entry, uint64_t cookie) override {
    auto param = entryOf(mount_, *entry.inode, entry.taken, entry.name, answering_);
    if (const auto leased = lease_.add({entry.name.directory, entry.name.name}, entry.inode->id))
      param.entry_timeout = std::chrono::duration<double>(*leased).count();
    size_t size =
        fuse_add_direntry_plus(request_->raw(), bytes_.data() + used_, room(),
                               entry.name.name.c_str(), &param, static_cast<off_t>(cookie));
    if (size > room()) return false;
    used_ += size;
    mount_.client().inodes().addLookup(entry.inode);
    lookedUp_.push_back(entry.inode->id);
    return true;
  }

  bool addName(const char* name, InodeId inode, uint32_t mode, uint64_t cookie) override {
    size_t size;
    if (plus_) {
      fuse_entry_param param{};  // ino 0: the kernel makes no inode of it
      param.attr.st_ino = inode.value;
      param.attr.st_mode = mode;
      size = fuse_add_direntry_plus(request_->raw(), bytes_.data() + used_, room(), name, &param,
                                    static_cast<off_t>(cookie));
    } else {
      struct stat attributes{};
      attributes.st_ino = inode.value;
      attributes.st_mode = mode;
      size = fuse_add_direntry(request_->raw(), bytes_.data() + used_, room(), name, &attributes,
                               static_cast<off_t>(cookie));
    }
    if (size > room()) return false;
    used_ += size;
    return true;
  }

  void send() {
    if (request_->bytes(std::as_bytes(bytes_.first(used_)))) return lease_.delivered();
    for (auto id : lookedUp_) mount_.client().inodes().forget(id, 1);
  }

 private:
  size_t room() const { return bytes_.size() - used_; }

  RequestPtr request_;
  FuseMount& mount_;
  const bool plus_;
  const Coherence::Answering answering_;
  ListingLease lease_;
  const BufferPool::Buffer buffer_;
  const std::span<char> bytes_;
  size_t used_ = 0;
  std::vector<InodeId> lookedUp_;
};

void readEntries(fuse_req_t req, size_t size, off_t offset, fuse_file_info* file, bool plus) {
  auto request = Request::begin(req);
  auto& mount = request->mount();
  // If the caller is killed, the MDS may reply after the directory was closed.
  auto reader = isImplicit(*request, *file)
                    ? mount.implicitHandles().directory(request->inode(), request->caller())
                    : mount.handles().directory(file->fh);
  if (!reader) return request->error(EBADF);
  auto read = [request, reader, size, offset, plus] {
    auto answer = [request, handle = reader.get(), size,
                   plus](Result<ops::DirectoryReader::Batch> batch) {
      if (!batch) return request->error(batch.error().code());
      DirReply reply(request, handle, size, plus);
      auto copied = batch->copyTo(reply);
      if (!copied) return request->error(copied.error().code());
      reply.send();
    };
    reader->read(request, {static_cast<uint64_t>(offset), plus ? Listed::kNodes : Listed::kNames},
                 std::move(answer));
  };
  if (!plus || !fuse_req_is_uring(req)) return read();
  // A ring's own thread submits its replies later, but a lease must know when the kernel has it.
  request->mount().invalidator().leases().post(std::move(read));
}

void readdir(fuse_req_t req, fuse_ino_t, size_t size, off_t offset, fuse_file_info* file) {
  readEntries(req, size, offset, file, false);
}

void readdirplus(fuse_req_t req, fuse_ino_t, size_t size, off_t offset, fuse_file_info* file) {
  readEntries(req, size, offset, file, true);
}

void fsyncdir(fuse_req_t req, fuse_ino_t, int, fuse_file_info* file) {
  auto request = Request::begin(req);
  auto reader = request->mount().handles().directory(file->fh);
  if (!reader) return request->error(EBADF);
  reader->sync(request, request->replyWithStatus());
}

}  // namespace

void addDirOps(fuse_lowlevel_ops& ops) {
  ops.opendir = opendir;
  ops.releasedir = releasedir;
  ops.readdir = readdir;
  ops.readdirplus = readdirplus;
  ops.fsyncdir = fsyncdir;
}

}  // namespace trainfs::client
