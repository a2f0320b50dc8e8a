// For LD_PRELOAD: counts which locks a FUSE daemon's threads take for each kind of request. The
// counts are in the file $LOCK_COUNTS, which test/cluster/data_path/requests_share_no_lock.sh
// reads.
#define _GNU_SOURCE  // NOLINT(readability-identifier-naming): named by glibc
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/uio.h>

enum { kThreads = 8, kRows = 1 << 16, kProbesMax = 64 };

// The lock 1 stands for the request itself.
struct Row {
  uint64_t lock, opcode, requests, lastRequest, callerOffset;
};

static struct Row* tables;
static _Atomic int threads;
static __thread struct Row* table;
static __thread uint64_t opcode, request;

__attribute__((constructor)) static void begin(void) {
  const int file = open(getenv("LOCK_COUNTS"), O_RDWR | O_CLOEXEC);
  tables = mmap(NULL, sizeof(struct Row) * kRows * kThreads, PROT_READ | PROT_WRITE, MAP_SHARED,
                file, 0);
}

static void count(const void* lock, void* caller) {
  if (opcode == 0) return;
  const uint64_t address = (uintptr_t)lock, first = (address + opcode) * 0x9e3779b97f4a7c15 >> 40;
  for (uint64_t probe = 0; probe < kProbesMax; ++probe) {
    struct Row* row = &table[(first + probe) % kRows];
    if (row->lock == 0) {
      Dl_info program = {0};
      dladdr(caller, &program);
      *row = (struct Row){address, opcode, 0, 0, (char*)caller - (char*)program.dli_fbase};
    }
    if (row->lock != address || row->opcode != opcode) continue;
    row->requests += row->lastRequest != request;
    row->lastRequest = request;
    return;
  }
}

// A request lasts until its thread looks for the next one.
ssize_t readv(int file, const struct iovec* parts, int partCount) {
  static ssize_t (*next)(int, const struct iovec*, int);
  if (next == NULL) next = dlsym(RTLD_NEXT, "readv");
  opcode = 0;
  const ssize_t bytes = next(file, parts, partCount);
  const struct fuse_in_header* header = parts[0].iov_base;
  if (bytes < (ssize_t)sizeof *header || header->len != bytes) return bytes;
  if (table == NULL) table = tables + ((size_t)(threads++ % kThreads) * kRows);
  opcode = header->opcode;
  request = header->unique;
  count((void*)1, __builtin_return_address(0));
  return bytes;
}

// NOLINTBEGIN(bugprone-macro-parentheses): Lock is a type
#define COUNTED(name, Lock)                           \
  int name(Lock* lock) {                              \
    static int (*next)(Lock*);                        \
    if (next == NULL) next = dlsym(RTLD_NEXT, #name); \
    count(lock, __builtin_return_address(0));         \
    return next(lock);                                \
  }
// NOLINTEND(bugprone-macro-parentheses)

COUNTED(pthread_mutex_lock, pthread_mutex_t)
COUNTED(pthread_rwlock_wrlock, pthread_rwlock_t)
