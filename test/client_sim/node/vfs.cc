#include "client_sim/node/vfs.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cstdio>
#include <cstring>

#include "client/cache/layout_view.h"
#include "client/ops/attribute_ops.h"
#include "client/ops/data_ops.h"
#include "client/ops/directory_reader.h"
#include "client/ops/snapshot_ops.h"
#include "client_sim/node/kernel.h"

namespace trainfs::client_sim::vfs {
namespace {

namespace ops = client::ops;
using Taken = client::Inodes::Taken;

struct Listing final : ops::DirectorySink {
  Listing(Kernel& kernel, std::map<std::string, InodeId>& entries)
      : kernel(kernel), entries(entries) {}

  bool addName(const char* name, InodeId inode, uint32_t, uint64_t next) override {
    if (name[0] != '.') entries[name] = inode;
    cookie = next;
    return true;
  }
  bool addEntry(ops::Entry entry, uint64_t next) override {
    kernel.takeEntry(*request, entry, false);
    return addName(entry.name.name.c_str(), entry.inode->id, 0, next);
  }

  Kernel& kernel;
  std::map<std::string, InodeId>& entries;
  const Request* request = nullptr;
  uint64_t cookie = 0;
};

// A successor of the client opens it again.
class OpenDirectory {
 public:
  OpenDirectory(Kernel& kernel, InodeId id) : kernel_(kernel), id_(id) {}
  ~OpenDirectory() {
    if (kernel_.awaitClient() && owner_ == &kernel_.client()) reader_->close();
  }

  ops::DirectoryReader& reader() {
    if (std::exchange(owner_, &kernel_.client()) != &kernel_.client())
      reader_ = std::make_shared<ops::DirectoryReader>(*owner_, id_, O_RDONLY);
    return *reader_;
  }

 private:
  Kernel& kernel_;
  const InodeId id_;
  client::Client* owner_ = nullptr;
  std::shared_ptr<ops::DirectoryReader> reader_;
};

client::TransferPtr makeTransfer() {
  const auto memory = std::make_shared<std::array<std::byte, 2 * kSimulatedFileBytes>>();
  return std::make_shared<client::Transfer>(client::BufferPool::Buffer(memory, memory->data()),
                                            nullptr);
}

// Null: the caller was killed.
Handle* giveHandle(Kernel& kernel, Request& request, const ops::FileHandle& file, int flags) {
  if (!request.finish(0)) {
    ops::close(request.client(), file);
    return nullptr;
  }
  const bool isAlone = request.client().files().context().isAlone(file.inode);
  const bool isFirst = std::ranges::none_of(
      kernel.handles, [&](const Handle& other) { return other.file.inode == file.inode; });
  if (isFirst && !isAlone) kernel.inodes[file.inode->id].page.reset();
  return &kernel.handles.emplace_back(Handle{file, flags, *file.losses, isAlone || chance(30)});
}

}  // namespace

// ---- reading metadata ----

int lookup(Caller& caller, const Name& name, Found& found) {
  Kernel& kernel = caller.node.kernel();
  if (kernel.mayUseCache(caller) && kernel.entries.contains(name) && chance(80)) {
    count("cached-entry");
    found = kernel.entries.at(name);
    kernel.pin(caller, found.inode);
    return 0;
  }
  return kernel.request(caller, [&](const RequestPtr& request) {
    const auto take = [&, request](const ops::Entry& entry) {
      kernel.entries.erase(name);
      if (!entry.inode) return;
      found = {entry.inode->id, entry.taken.attributes.uid};
      kernel.pin(caller, found.inode);
      if (!kernel.takeEntry(*request, entry, false)) return;
      const auto known = kernel.client().inodes().entries().find({name.directory, name.name});
      if (known && known->target.inode == found.inode &&
          (S_ISDIR(entry.taken.attributes.mode) || !known->target.foreign) &&
          !kernel.client().abandonedChanges().anyMetadata())
        kernel.entries[name] = found;
    };
    ops::lookup(request, name.directory, name.name, request->reply<ops::Entry>(take));
  });
}

int stat(Caller& caller, InodeId id, Attributes& attributes) {
  Kernel& kernel = caller.node.kernel();
  if (kernel.mayUseCache(caller) && kernel.inodes[id].attributes) {
    count("cached-attributes");
    trace("the kernel has the attributes of %lx", id.value);
    attributes = *kernel.inodes[id].attributes;
    return 0;
  }
  return kernel.request(caller, [&](const RequestPtr& request) {
    const auto inode = kernel.client().inodes().obtain(id);
    const auto reply = request->reply<Taken>([&, request, inode](const Taken& taken) {
      attributes = taken.attributes;
      kernel.takeAttributes(*request, *inode, taken);
    });
    auto& source = kernel.client().files().attributes();
    ops::getAttributes(request, inode, [&source, inode, reply](const Result<Taken>& taken) {
      if (taken && taken->estimated) return source.get(inode, reply);
      reply(taken);
    });
  });
}

int list(Caller& caller, InodeId directory, std::map<std::string, InodeId>& entries) {
  using Batch = ops::DirectoryReader::Batch;
  Kernel& kernel = caller.node.kernel();
  OpenDirectory open(kernel, directory);
  Listing listing(kernel, entries);
  const Listed listed = chance(80) ? Listed::kNodes : Listed::kNames;
  for (;;) {
    const uint64_t cookie = listing.cookie;
    const int error = kernel.request(caller, [&](const RequestPtr& request) {
      listing.request = request.get();
      open.reader().read(request, {cookie, listed}, request->reply<Batch>([&](const Batch& batch) {
        if (!batch.copyTo(listing)) fail("a page of %lx is malformed", directory.value);
      }));
    });
    if (error != 0 || listing.cookie == cookie) return error;
  }
}

int readlink(Caller& caller, InodeId inode, std::string& target) {
  return caller.node.kernel().request(caller, [&](const RequestPtr& request) {
    ops::readlink(request, inode, request->reply<std::string>([&](auto& text) { target = text; }));
  });
}

int getXattr(Caller& caller, InodeId inode, const char* name, std::string& value) {
  return caller.node.kernel().request(caller, [&](const RequestPtr& request) {
    ops::getXattr(request, inode, name,
                  request->reply<std::string>([&](auto& text) { value = text; }));
  });
}

void unpinAll(Caller& caller) {
  Kernel& kernel = caller.node.kernel();
  for (const InodeId id : std::exchange(caller.pinned, {})) --kernel.inodes[id].pins;
  if (chance(15) && kernel.awaitClient()) kernel.forgetSome();
}

// ---- changing metadata ----

int makeNode(Caller& caller, const Name& name, uint32_t type, uint16_t mdt, InodeId& made) {
  Kernel& kernel = caller.node.kernel();
  const client::CreateOp op{.parent = name.directory,
                            .name = name.name,
                            .mode = type | (S_ISLNK(type) ? ACCESSPERMS : S_IRWXU),
                            .target = S_ISLNK(type) ? name.name : "",
                            .mdt = mdt};
  return kernel.change(caller, {name.directory}, [&](const RequestPtr& request) {
    kernel.entries.erase(name);
    ops::makeNode(request, op, request->reply<ops::Entry>([&, request](const ops::Entry& entry) {
      made = entry.inode->id;
      kernel.takeEntry(*request, entry, true);
      kernel.pin(caller, made);
    }));
  });
}

int link(Caller& caller, InodeId inode, const Name& name) {
  Kernel& kernel = caller.node.kernel();
  return kernel.change(caller, {name.directory, inode}, [&](const RequestPtr& request) {
    const auto take = [&, request](const ops::Entry& entry) {
      kernel.takeEntry(*request, entry, true);
    };
    ops::link(request, {inode, name.directory, name.name}, request->reply<ops::Entry>(take));
  });
}

int remove(Caller& caller, const Name& name, InodeId inode, bool isDirectory) {
  Kernel& kernel = caller.node.kernel();
  const int error = kernel.change(caller, {name.directory, inode}, [&](const RequestPtr& request) {
    if (isDirectory)
      return ops::rmdir(request, {.parent = name.directory, .name = name.name, .meant = inode},
                        request->reply());
    ops::unlink(request, {name.directory, name.name}, request->reply());
  });
  kernel.entries.erase(name);
  return error;
}

int rename(Caller& caller, const std::array<Name, 2>& names, std::array<InodeId, 2> inodes,
           unsigned flags) {
  Kernel& kernel = caller.node.kernel();
  const auto& [from, to] = names;
  const client::RenameOp op{
      from.directory,          from.name, to.directory, to.name, flags == RENAME_NOREPLACE,
      flags == RENAME_EXCHANGE};
  const int error =
      kernel.change(caller, {from.directory, to.directory, inodes[0], inodes[1]},
                    [&](const RequestPtr& request) { ops::rename(request, op, request->reply()); });
  for (const Name& name : names) kernel.entries.erase(name);
  return error;
}

int setAttributes(Caller& caller, const SetAttrOp& op) {
  Kernel& kernel = caller.node.kernel();
  const int error = kernel.change(caller, {op.inode}, [&](const RequestPtr& request) {
    ops::setAttributes(request, kernel.client().inodes().obtain(op.inode), op,
                       request->reply<Taken>([](const Taken&) {}));
  });
  if ((op.mask & kSetSize) != 0) kernel.dropPage(op.inode);
  std::erase_if(kernel.entries, [&](const auto& each) { return each.second.inode == op.inode; });
  return error;
}

int setXattr(Caller& caller, InodeId inode, const char* name, const std::string& value) {
  return caller.node.kernel().change(caller, {inode}, [&](const RequestPtr& request) {
    if (value.empty()) return ops::removeXattr(request, {inode, name}, request->reply());
    ops::setXattr(request, {inode, name, value}, request->reply());
  });
}

int syncDirectory(Caller& caller, InodeId directory) {
  OpenDirectory open(caller.node.kernel(), directory);
  return caller.node.kernel().request(
      caller, [&](const RequestPtr& request) { open.reader().sync(request, request->reply()); });
}

// ---- open files ----

int create(Caller& caller, const Name& name, Handle*& handle) {
  constexpr int kFlags = O_RDWR | O_CREAT | O_EXCL;
  Kernel& kernel = caller.node.kernel();
  return kernel.change(caller, {name.directory}, [&](const RequestPtr& request) {
    kernel.entries.erase(name);
    const auto reply = [&, request](const Result<ops::CreatedFile>& created) {
      if (!created) return void(request->finish(created.errnoOrZero()));
      Handle* given = giveHandle(kernel, *request, created->handle, kFlags);
      if (given == nullptr) return;
      handle = given;
      kernel.takeEntry(*request, created->entry, true);
      kernel.pin(caller, inodeOf(*handle));
    };
    ops::create(request, name.directory, name.name, S_IRWXU, kFlags, reply);
  });
}

int open(Caller& caller, InodeId inode, int flags, Handle*& handle) {
  Kernel& kernel = caller.node.kernel();
  return kernel.request(caller, [&](const RequestPtr& request) {
    ops::open(request, inode, flags, [&, request, flags](const Result<ops::FileHandle>& file) {
      if (!file) return void(request->finish(file.errnoOrZero()));
      if (Handle* given = giveHandle(kernel, *request, *file, flags)) handle = given;
    });
  });
}

InodeId inodeOf(const Handle& handle) {
  return handle.file.inode->id;
}

bool isWriting(const Handle& handle) {
  return handle.file.writing;
}

int read(Caller& caller, Handle& handle, std::string& bytes) {
  using Parts = client::ReadAhead::Parts;
  Kernel& kernel = caller.node.kernel();
  Kernel::Inode& inode = kernel.inodes[inodeOf(handle)];
  if (handle.usesPages && kernel.mayUseCache(caller) && inode.page) {
    count("cached-page");
    trace("the kernel has the page of %lx", inodeOf(handle).value);
    bytes = *inode.page;
    return 0;
  }
  return kernel.request(caller, [&](const RequestPtr& request) {
    const auto transfer = makeTransfer();
    const auto take = [&, request, transfer](Parts parts) {
      for (const iovec& part : parts) bytes.append(static_cast<char*>(part.iov_base), part.iov_len);
      if (handle.usesPages && !bytes.empty() && inode.pageDroppedAt < request->begunAt)
        inode.page = bytes;
    };
    const std::span buffer(transfer->memory(), 2 * kSimulatedFileBytes);
    ops::read(request, handle.file, {0, buffer, handle.flags, handle.usesPages, transfer},
              request->reply<Parts>(take));
  });
}

int readWithoutOpen(Caller& caller, InodeId inode, std::string& bytes) {
  using Parts = client::ReadAhead::Parts;
  Kernel& kernel = caller.node.kernel();
  client::Client* opener = nullptr;
  ops::FileHandle file;
  const int error = kernel.request(caller, [&](const RequestPtr& request) {
    opener = &request->client();
    file = ops::openImplicitly(*opener, inode, O_RDONLY);
    const auto transfer = makeTransfer();
    const auto take = [&, transfer](Parts parts) {
      for (const iovec& part : parts) bytes.append(static_cast<char*>(part.iov_base), part.iov_len);
    };
    const std::span buffer(transfer->memory(), 2 * kSimulatedFileBytes);
    ops::read(request, file, {0, buffer, O_RDONLY, true, transfer}, request->reply<Parts>(take));
  });
  if (kernel.awaitClient() && opener == &kernel.client()) ops::close(*opener, file);
  return error;
}

int write(Caller& caller, Handle& handle, uint64_t offsetBytes, uint64_t value) {
  Kernel& kernel = caller.node.kernel();
  const int error = kernel.change(caller, {inodeOf(handle)}, [&](const RequestPtr& request) {
    const auto mode = ops::chooseWriteMode(*request, handle.file, {handle.flags}, sizeof value);
    const auto transfer = makeTransfer();
    std::memcpy(transfer->memory(), &value, sizeof value);
    const auto take = [](size_t bytes) {
      if (bytes != sizeof value) fail("a write is short");
    };
    ops::write(request, handle.file,
               {offsetBytes, {transfer->memory(), sizeof value}, *mode, transfer},
               request->reply<size_t>(take));
  });
  kernel.dropPage(inodeOf(handle));
  return error;
}

int sync(Caller& caller, Handle& handle) {
  return caller.node.kernel().request(caller, [&](const RequestPtr& request) {
    const auto start = [request, file = handle.file](const Result<Taken>& known) {
      if (!known) return void(request->finish(EIO));
      ops::sync(request, file, request->reply());
    };
    if (client::LayoutView(*handle.file.inode).current()) return start(Taken{});
    request->client().files().attributes().get(handle.file.inode, start);
  });
}

int flush(Caller& caller, Handle& handle) {
  if (!handle.file.writing) return 0;
  return caller.node.kernel().request(caller, [&](const RequestPtr& request) {
    ops::flush(request, handle.file, caller.pid, request->reply());
  });
}

void release(Caller& caller, Handle& handle) {
  Kernel& kernel = caller.node.kernel();
  if (!kernel.awaitClient()) return;
  ops::close(kernel.client(), handle.file);
  kernel.handles.remove_if([&](const Handle& each) { return &each == &handle; });
}

}  // namespace trainfs::client_sim::vfs
