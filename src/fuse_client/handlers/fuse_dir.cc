// FUSE handlers for reading directories.
//
// A page of entries is kept with the handle, so that several small requests of the kernel take one
// question to the MDS. It is used only while nothing in the directory has changed here: READDIRPLUS
// makes names in the kernel, and a name that was removed meanwhile must not come back. The next
// page is asked for, and its inodes are made, while the reader is busy with this one.
#include <dirent.h>
#include <sys/stat.h>

#include <cstring>

#include "client/client.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

namespace {

// A directory that fits into the first page costs one question.
constexpr uint32_t kPageEntriesFirst = 64, kPageEntriesMax = 1024, kPageNamesMax = 4096;
constexpr uint64_t kCookieDot = 1,
                   kCookieDotDot = 2;  // as telldir sees them; the MDS's are greater

struct Fetched {
  uint64_t after = 0;              // the page follows this cookie
  Listed listed = Listed::kNodes;  // READDIRPLUS needs the nodes
  Instant askedAt = 0;
  DirPage page = {};
  std::shared_ptr<void> inodes = {};  // Inodes::takeAhead
  // Of a page of names: the last one that was told, and where it ends.
  uint64_t toldCookie = after;
  size_t toldEnd = 0;

  void arrived(DirPage answer, Inodes& known) {
    page = std::move(answer);
    inodes = known.takeAhead(page, askedAt);
  }
};

struct Ahead {
  Fetched fetched;
  Outstanding underWay;
};

struct DirHandle : OpenHandle {
  int openFlags = 0;
  std::mutex mutex;
  Fetched current;
  std::shared_ptr<Ahead> next;
  bool changing = false;  // a page was fetched ahead in vain
  uint32_t nextEntries = kPageEntriesFirst;
};

using DirHandlePtr = std::shared_ptr<DirHandle>;

// What the kernel has is a reference of its own: the answer of the MDS may come after the directory
// was closed, if the reader was killed.
const DirHandlePtr& dirHandleOf(fuse_file_info* file) {
  return *reinterpret_cast<DirHandlePtr*>(file->fh);
}

void opendir(fuse_req_t req, fuse_ino_t id, fuse_file_info* file) {
  auto request = Request::begin(req, false);
  auto handle = std::make_unique<DirHandlePtr>(std::make_shared<DirHandle>());
  auto inode = request->client().inodes().obtain(inodeOf(req, id));
  (*handle)->inode = inode;
  (*handle)->openFlags = file->flags;
  request->client().inodes().addHandle(inode, false);
  file->fh = reinterpret_cast<uint64_t>(handle.get());
  if (request->opened(*file))
    handle.release();
  else
    request->client().files().close(inode, false);
}

void releasedir(fuse_req_t req, fuse_ino_t, fuse_file_info* file) {
  auto request = Request::begin(req, false);
  std::unique_ptr<const DirHandlePtr> handle(&dirHandleOf(file));
  request->client().files().close((*handle)->inode, false);
  request->error(0);
}

// One reply to READDIR or READDIRPLUS being put together.
class DirReply {
 public:
  DirReply(RequestPtr request, size_t bytesMax, bool plus, bool keepNames,
           Coherence::Answering& answering)
      : request_(std::move(request)),
        client_(request_->client()),
        plus_(plus),
        keepNames_(keepNames),
        answering_(answering),
        buffer_(client_.buffers().take()),
        bytes_(reinterpret_cast<char*>(buffer_.get()),
               std::min(bytesMax, client_.buffers().bufferBytes())) {}

  // False: no room.
  bool addDots(const DirHandle& handle, uint64_t& cookie) {
    InodeId parent;
    {
      std::lock_guard lock(handle.inode->mutex);
      parent = handle.inode->parent;
    }
    if (cookie < kCookieDot) {
      if (!addPlain(".", handle.inode->id, S_IFDIR, kCookieDot)) return false;
      cookie = kCookieDot;
    }
    if (cookie < kCookieDotDot) {
      auto up = parent == kNoInode ? handle.inode->id : parent;
      if (!addPlain("..", up, S_IFDIR, kCookieDotDot)) return false;
      cookie = kCookieDotDot;
    }
    return true;
  }

  bool add(const DirEntry& entry, InodeId directory, Instant askedAt) {
    // What is not lent may have changed since the page came.
    if (!plus_ || entry.node.elsewhere || entry.node.lease == kNoInode)
      return addPlain(entry.name.c_str(), entry.node.attributes.inode, entry.node.attributes.mode,
                      entry.cookie);
    auto& inodes = client_.inodes();
    auto inode = inodes.obtain(entry.node.attributes.inode);
    auto taken = inodes.take(*inode, entry.node, askedAt);
    auto param =
        entryOf(client_, *inode, taken, {directory, entry.name, keepNames_, askedAt}, answering_);
    size_t size =
        fuse_add_direntry_plus(request_->raw(), bytes_.data() + used_, room(), entry.name.c_str(),
                               &param, static_cast<off_t>(entry.cookie));
    if (size > room()) return false;
    used_ += size;
    inodes.setParent(*inode, directory);
    inodes.addLookup(inode);
    lookedUp_.push_back(inode->id);
    return true;
  }

  bool add(const PackedName& name) {
    return addPlain(name.name.data(), name.inode, DTTOIF(name.type), name.cookie);
  }

  void send() {
    if (request_->bytes(std::as_bytes(bytes_.first(used_)))) return;
    for (auto id : lookedUp_) client_.inodes().forget(id, 1);
  }

 private:
  size_t room() const { return bytes_.size() - used_; }

  bool addPlain(const char* name, InodeId inode, uint32_t mode, uint64_t cookie) {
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

  RequestPtr request_;
  Client& client_;
  const bool plus_, keepNames_;
  Coherence::Answering& answering_;
  const BufferPool::Buffer buffer_;
  const std::span<char> bytes_;
  size_t used_ = 0;
  std::vector<InodeId> lookedUp_;
};

// The entries of the page after `cookie`; nullopt: the page cannot say. handle.mutex held.
std::optional<std::span<const DirEntry>> entriesAfter(DirHandle& handle, uint64_t cookie) {
  std::span<const DirEntry> entries(handle.current.page.entries);
  if (cookie <= kCookieDotDot) cookie = 0;
  if (cookie == handle.current.after) return entries;
  for (size_t i = 0; i < entries.size(); ++i)
    if (entries[i].cookie == cookie) return entries.subspan(i + 1);
  return std::nullopt;
}

// The same of a page of names.
std::optional<std::string_view> namesAfter(const DirHandle& handle, uint64_t cookie) {
  std::string_view names(handle.current.page.names);
  if (cookie <= kCookieDotDot) cookie = 0;
  if (cookie == handle.current.after) return names;
  if (cookie == handle.current.toldCookie) return names.substr(handle.current.toldEnd);
  while (auto name = unpack(names))
    if (name->cookie == cookie) return names;
  return std::nullopt;
}

bool pageIsCurrent(Client& client, DirHandle& handle, bool plus) {
  if (!handle.current.page.keepNames || !client.coherence().mayCache()) return false;
  if (plus && handle.current.listed == Listed::kNames) return false;
  return Inodes::isUnchangedSince(*handle.inode, handle.current.askedAt);
}

bool replyFromNames(const RequestPtr& request, DirHandle& handle, size_t size, uint64_t cookie) {
  auto names = namesAfter(handle, cookie);
  if (!names || (names->empty() && !handle.current.page.end)) return false;
  Coherence::Answering answering(request->client().coherence());
  DirReply reply(request, size, false, handle.current.page.keepNames, answering);
  bool room = reply.addDots(handle, cookie);
  while (room && !names->empty()) {
    auto name = unpack(*names);
    if (!name) return false;
    if (!(room = reply.add(*name))) break;
    handle.current.toldCookie = name->cookie;
    handle.current.toldEnd = handle.current.page.names.size() - names->size();
  }
  reply.send();
  return true;
}

// Replies from the page, if it holds what follows `cookie`. handle.mutex held.
bool replyFromPage(const RequestPtr& request, DirHandle& handle, size_t size, uint64_t cookie,
                   bool plus) {
  if (handle.current.listed == Listed::kNames) return replyFromNames(request, handle, size, cookie);
  auto entries = entriesAfter(handle, cookie);
  if (!entries || (entries->empty() && !handle.current.page.end)) return false;
  auto& client = request->client();
  // It enters them under the epoch of when the reader gets to run, which may be a later one.
  bool keepNames = handle.current.page.keepNames && client.invalidator().forgetsSingleNames();
  Coherence::Answering answering(client.coherence());
  DirReply reply(request, size, plus, keepNames, answering);
  bool room = reply.addDots(handle, cookie);
  for (auto& entry : *entries)
    if (!room || !(room = reply.add(entry, handle.inode->id, handle.current.askedAt))) break;
  reply.send();
  return true;
}

struct Wanted {
  size_t bytes;
  uint64_t cookie;
  bool plus;
};

// handle.mutex held.
void ask(Client& client, DirHandle& handle, const Fetched& what, Answer<DirPage> arrived) {
  uint32_t entries = kPageNamesMax;
  if (what.listed == Listed::kNodes)
    entries = std::exchange(handle.nextEntries, std::min(handle.nextEntries * 4, kPageEntriesMax));
  client.mds().readdir(handle.inode->id, what.after, entries, what.listed, std::move(arrived));
}

uint64_t lastCookieOf(const DirPage& page) {
  uint64_t cookie = page.entries.empty() ? 0 : page.entries.back().cookie;
  for (std::string_view names = page.names; auto name = unpack(names);) cookie = name->cookie;
  return cookie;
}

// The kernel asks for nodes at first, whatever the reader wants. handle->mutex held.
void fetchAhead(Client& client, const DirHandlePtr& handle) {
  auto& current = handle->current;
  if (current.page.end || !current.page.keepNames) return;
  auto listed = current.after == 0 ? Listed::kNames : current.listed;
  auto next = handle->next = std::make_shared<Ahead>();
  next->fetched = {lastCookieOf(current.page), listed, client.inodes().now()};
  next->underWay.add();
  ask(client, *handle, next->fetched, [next, &client](Result<DirPage> page) {
    if (page) next->fetched.arrived(std::move(*page), client.inodes());
    next->underWay.settled();
  });
}

// handle->mutex held.
void fetchPage(const RequestPtr& request, const DirHandlePtr& handle, Wanted wanted) {
  auto& client = request->client();
  Fetched what{.after = wanted.cookie <= kCookieDotDot ? 0 : wanted.cookie,
               .listed = wanted.plus ? Listed::kNodes : Listed::kNames,
               .askedAt = client.inodes().now()};
  ask(client, *handle, what, [=, &client](Result<DirPage> page) {
    if (!page) return request->error(page.error().code());
    std::lock_guard lock(handle->mutex);
    handle->current = what;
    handle->current.arrived(std::move(*page), client.inodes());
    if (!handle->changing) fetchAhead(client, handle);
    if (!replyFromPage(request, *handle, wanted.bytes, wanted.cookie, wanted.plus))
      request->error(EIO);  // an empty page that is not the end
  });
}

// `ahead`: has come, and is the page from now on.
void replyOrFetch(const RequestPtr& request, const DirHandlePtr& handle, Wanted wanted,
                  Ahead* ahead) {
  if (request->answered()) return;  // killed while it waited
  std::lock_guard lock(handle->mutex);
  if (ahead != nullptr)
    std::swap(handle->current, ahead->fetched);  // the last goes after the reply
  bool current = pageIsCurrent(request->client(), *handle, wanted.plus);
  if (ahead != nullptr) {
    handle->changing = !current;
    if (current) fetchAhead(request->client(), handle);
  }
  if (!current || !replyFromPage(request, *handle, wanted.bytes, wanted.cookie, wanted.plus))
    fetchPage(request, handle, wanted);
}

std::shared_ptr<Ahead> takeAhead(DirHandle& handle, Wanted wanted) {
  std::lock_guard lock(handle.mutex);
  bool fits = handle.next && handle.next->fetched.after == wanted.cookie &&
              (!wanted.plus || handle.next->fetched.listed == Listed::kNodes);
  return fits ? std::move(handle.next) : nullptr;
}

void readEntries(fuse_req_t req, size_t size, off_t offset, fuse_file_info* file, bool plus) {
  auto request = Request::begin(req);
  auto handle = dirHandleOf(file);
  Wanted wanted{size, static_cast<uint64_t>(offset), plus};
  request->client().accessTimes().read(handle->inode, handle->openFlags);
  auto ahead = takeAhead(*handle, wanted);
  if (!ahead) return replyOrFetch(request, handle, wanted, nullptr);
  ahead->underWay.afterAll(
      [=, page = ahead.get()] { replyOrFetch(request, handle, wanted, page); });
}

void readdir(fuse_req_t req, fuse_ino_t, size_t size, off_t offset, fuse_file_info* file) {
  readEntries(req, size, offset, file, false);
}

void readdirplus(fuse_req_t req, fuse_ino_t, size_t size, off_t offset, fuse_file_info* file) {
  readEntries(req, size, offset, file, true);
}

// Every change of a directory was durable when it was answered.
void fsyncdir(fuse_req_t req, fuse_ino_t, int, fuse_file_info*) {
  fuse_reply_err(req, 0);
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
