// The limit for tools/bench: a FUSE file system that does only what none with the promises of
// trainfs can leave out. A change of a name goes to a server, which flushes it; data goes to a
// server, which puts it into a file. The client asks that server before it opens the file, which
// stands for a loan, and reads it by itself into the page cache; it has all names in memory. There
// are no sums, leases, sessions or layouts.
//
//   bare DIRECTORY MOUNT_POINT    mounts again when it is unmounted, until it is killed
#define FUSE_USE_VERSION 318
#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace {

constexpr size_t kRequestBytes = 1 << 20, kLogPageBytes = 4096, kLogPages = 2048;
constexpr double kForEver = 1e9;

template <typename Number>
Number must(Number result, const char* what) {
  if (result >= 0) return result;
  std::perror(what);
  std::exit(1);
}

// ---- servers: a thread for each one of the client, behind a TCP connection ----

struct Order {
  enum Kind : uint64_t { kLog, kWrite, kSync, kRemove, kLend } kind;
  uint64_t inode = 0, offset = 0, bytes = 0;
};

class Servers {
 public:
  Servers() {
    std::vector<char> zeros(kLogPageBytes);
    for (size_t i = 0; i < kLogPages; ++i) must(write(log_, zeros.data(), zeros.size()), "log");
    must(fsync(log_), "log");
    socklen_t bytes = sizeof address_;
    must(bind(listener_, address(), bytes), "bind");
    must(listen(listener_, 64), "listen");
    must(getsockname(listener_, address(), &bytes), "getsockname");
  }

  // Returns when it is done.
  void order(Order order, const char* data = nullptr) {
    thread_local int connection = connectAnew();
    iovec parts[] = {{&order, sizeof order}, {const_cast<char*>(data), order.bytes}};
    must(writev(connection, parts, 2), "sending");
    must(recv(connection, &order, sizeof order, MSG_WAITALL), "receiving");
  }

 private:
  sockaddr* address() { return reinterpret_cast<sockaddr*>(&address_); }

  int connectAnew() {
    int connection = must(socket(AF_INET, SOCK_STREAM, 0), "socket"), yes = 1;
    must(setsockopt(connection, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes), "TCP_NODELAY");
    must(connect(connection, address(), sizeof address_), "connect");
    std::thread([this] { serve(must(accept(listener_, nullptr, nullptr), "accept")); }).detach();
    return connection;
  }

  void serve(int connection) {
    std::vector<char> data(kRequestBytes);
    for (Order order; recv(connection, &order, sizeof order, MSG_WAITALL) == sizeof order;) {
      if (order.bytes != 0) must(recv(connection, data.data(), order.bytes, MSG_WAITALL), "data");
      perform(order, data.data());
      must(write(connection, &order, sizeof order), "answering");
    }
  }

  void perform(const Order& order, const char* data) {
    if (order.kind == Order::kLend) return;
    auto object = std::to_string(order.inode);
    if (order.kind == Order::kLog || order.kind == Order::kRemove) {
      must(pwrite(log_, data, kLogPageBytes, logged_++ % kLogPages * kLogPageBytes), "log");
      must(fdatasync(log_), "log");
      if (order.kind == Order::kRemove) unlink(object.c_str());
      return;
    }
    int file = must(open(object.c_str(), O_WRONLY | O_CREAT, 0600), "object");
    must(order.kind == Order::kSync ? fdatasync(file)
                                    : pwrite(file, data, order.bytes, order.offset),
         "object");
    close(file);
  }

  const int log_ = must(open("log", O_WRONLY | O_CREAT, 0600), "log");
  const int listener_ = must(socket(AF_INET, SOCK_STREAM, 0), "socket");
  sockaddr_in address_{.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  std::atomic<size_t> logged_{0};
};

// ---- the client ----

struct Inode {
  std::string name;
  mode_t mode = S_IFDIR | 0755;
  off_t size = 0;
  bool removed = false;
  std::map<std::string_view, fuse_ino_t> names = {};
  std::vector<fuse_ino_t> made = {};  // in it, ever: a listing counts these
};

struct Bare {
  Servers servers;
  std::mutex mutex;
  std::deque<Inode> inodes = std::deque<Inode>(FUSE_ROOT_ID + 1);

  // mutex held.
  fuse_entry_param entryOf(fuse_ino_t number) const {
    fuse_entry_param entry{.ino = number, .attr_timeout = kForEver, .entry_timeout = kForEver};
    entry.attr.st_ino = number;
    entry.attr.st_mode = inodes[number].mode;
    entry.attr.st_size = inodes[number].size;
    entry.attr.st_nlink = 1;
    return entry;
  }

  fuse_entry_param make(fuse_ino_t parent, const char* name, mode_t mode) {
    servers.order({Order::kLog});
    std::lock_guard lock(mutex);
    fuse_ino_t number = inodes.size();
    inodes[parent].names[inodes.emplace_back(Inode{name, mode}).name] = number;
    inodes[parent].made.push_back(number);
    return entryOf(number);
  }
};

Bare& bareOf(fuse_req_t req) {
  return *static_cast<Bare*>(fuse_req_userdata(req));
}

void init(void*, fuse_conn_info* connection) {
  connection->max_write = kRequestBytes;
  connection->max_background = connection->congestion_threshold = 128;
  fuse_set_feature_flag(connection, FUSE_CAP_PARALLEL_DIROPS);
  fuse_set_feature_flag(connection, FUSE_CAP_HANDLE_KILLPRIV_V2);
  fuse_unset_feature_flag(connection, FUSE_CAP_AUTO_INVAL_DATA);
}

void lookup(fuse_req_t req, fuse_ino_t parent, const char* name) {
  auto& bare = bareOf(req);
  std::unique_lock lock(bare.mutex);
  auto& names = bare.inodes[parent].names;
  auto found = names.find(name);
  auto entry = bare.entryOf(found == names.end() ? 0 : found->second);
  lock.unlock();
  fuse_reply_entry(req, &entry);
}

void getattr(fuse_req_t req, fuse_ino_t number, fuse_file_info*) {
  auto& bare = bareOf(req);
  std::unique_lock lock(bare.mutex);
  auto entry = bare.entryOf(number);
  lock.unlock();
  fuse_reply_attr(req, &entry.attr, kForEver);
}

void setattr(fuse_req_t req, fuse_ino_t number, struct stat* to, int what, fuse_file_info*) {
  if (what & FUSE_SET_ATTR_SIZE) {
    std::lock_guard lock(bareOf(req).mutex);
    bareOf(req).inodes[number].size = to->st_size;
  }
  getattr(req, number, nullptr);
}

void mkdir(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode) {
  auto entry = bareOf(req).make(parent, name, S_IFDIR | mode);
  fuse_reply_entry(req, &entry);
}

void remove(fuse_req_t req, fuse_ino_t parent, const char* name) {
  auto& bare = bareOf(req);
  std::unique_lock lock(bare.mutex);
  fuse_ino_t number = bare.inodes[parent].names.extract(name).mapped();  // the kernel has found it
  bare.inodes[number].removed = true;
  lock.unlock();
  bare.servers.order({Order::kRemove, number});
  fuse_reply_err(req, 0);
}

fuse_file_info* opened(fuse_file_info* file) {
  file->direct_io = file->parallel_direct_writes = (file->flags & O_ACCMODE) != O_RDONLY;
  file->keep_cache = file->noflush = !file->direct_io;
  return file;
}

void create(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode,
            fuse_file_info* file) {
  auto entry = bareOf(req).make(parent, name, mode);
  fuse_reply_create(req, &entry, opened(file));
}

void open(fuse_req_t req, fuse_ino_t number, fuse_file_info* file) {
  bareOf(req).servers.order({Order::kLend, number});
  opened(file)->fh = ::open(std::to_string(number).c_str(), O_RDONLY);
  fuse_reply_open(req, file);
}

void release(fuse_req_t req, fuse_ino_t, fuse_file_info* file) {
  if (int object = file->fh; object > 0) close(object);
  fuse_reply_err(req, 0);
}

void read(fuse_req_t req, fuse_ino_t, size_t bytes, off_t offset, fuse_file_info* file) {
  thread_local std::vector<char> data(kRequestBytes);
  fuse_reply_buf(req, data.data(), must(pread(file->fh, data.data(), bytes, offset), "object"));
}

void write(fuse_req_t req, fuse_ino_t number, const char* data, size_t bytes, off_t offset,
           fuse_file_info*) {
  auto& bare = bareOf(req);
  bare.servers.order({Order::kWrite, number, static_cast<uint64_t>(offset), bytes}, data);
  std::unique_lock lock(bare.mutex);
  bare.inodes[number].size = std::max<off_t>(bare.inodes[number].size, offset + bytes);
  lock.unlock();
  fuse_reply_write(req, bytes);
}

// A writer has to be told at close what is lost.
void flush(fuse_req_t req, fuse_ino_t, fuse_file_info*) {
  fuse_reply_err(req, 0);
}

void fsync(fuse_req_t req, fuse_ino_t number, int, fuse_file_info*) {
  bareOf(req).servers.order({Order::kSync, number});
  fuse_reply_err(req, 0);
}

template <bool kPlus>
void readdir(fuse_req_t req, fuse_ino_t directory, size_t bytes, off_t offset, fuse_file_info*) {
  auto& bare = bareOf(req);
  std::vector<char> reply(bytes);
  size_t used = 0;
  std::unique_lock lock(bare.mutex);
  auto& made = bare.inodes[directory].made;
  for (size_t next = offset; next < made.size();) {
    auto entry = bare.entryOf(made[next++]);
    auto& inode = bare.inodes[entry.ino];
    if (inode.removed) continue;
    char* to = reply.data() + used;
    auto* name = inode.name.c_str();
    size_t taken = kPlus ? fuse_add_direntry_plus(req, to, bytes - used, name, &entry, next)
                         : fuse_add_direntry(req, to, bytes - used, name, &entry.attr, next);
    if (taken > bytes - used) break;
    used += taken;
  }
  lock.unlock();
  fuse_reply_buf(req, reply.data(), used);
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) return std::fputs("usage: bare DIRECTORY MOUNT_POINT\n", stderr), 2;
  must(chdir(argv[1]), argv[1]);
  const fuse_lowlevel_ops ops{.init = init,
                              .lookup = lookup,
                              .getattr = getattr,
                              .setattr = setattr,
                              .mkdir = mkdir,
                              .unlink = remove,
                              .rmdir = remove,
                              .open = open,
                              .read = read,
                              .write = write,
                              .flush = flush,
                              .release = release,
                              .fsync = fsync,
                              .readdir = readdir<false>,
                              .create = create,
                              .readdirplus = readdir<true>};
  Bare bare;
  for (;;) {
    fuse_args args = FUSE_ARGS_INIT(0, nullptr);
    for (auto* argument : {"bare", "-odefault_permissions"}) fuse_opt_add_arg(&args, argument);
    auto* session = fuse_session_new(&args, &ops, sizeof ops, &bare);
    if (session == nullptr || fuse_session_mount(session, argv[2]) != 0) return 1;
    fuse_session_loop_mt(session, nullptr);
    fuse_session_unmount(session);
    fuse_session_destroy(session);
    fuse_opt_free_args(&args);
  }
}
