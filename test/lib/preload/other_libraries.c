// Makes libraft or LMDB behave like another version, as TRAINFS_OTHER_LIBRARY says:
//   copying_raft  raft_step() returns a copy of the array of entries, like libraft after 0.22.1
//   lossy_raft    raft_step() returns every entry as a barrier
//   lmdb_1        mdb_version() says 1.0.0
#define _GNU_SOURCE  // NOLINT(readability-identifier-naming): named by glibc
#include <dlfcn.h>
#include <raft.h>
#include <stdlib.h>
#include <string.h>

static int is(const char* library) {
  const char* wanted = getenv("TRAINFS_OTHER_LIBRARY");
  return wanted != NULL && strcmp(wanted, library) == 0;
}

int raft_step(struct raft* raft, struct raft_event* event, struct raft_update* update) {
  int (*step)(struct raft*, struct raft_event*, struct raft_update*) =
      dlsym(RTLD_NEXT, "raft_step");
  int failure = step(raft, event, update);
  if (failure != 0 || !(update->flags & RAFT_UPDATE_ENTRIES)) return failure;
  struct raft_entry* copy = raft_malloc(update->entries.n * sizeof *copy);
  for (unsigned i = 0; i < update->entries.n; ++i) {
    copy[i] = update->entries.batch[i];
    if (is("lossy_raft")) copy[i].type = RAFT_BARRIER;
  }
  update->entries.batch = copy;
  return 0;
}

// NOLINTNEXTLINE(readability-identifier-naming): named by LMDB
char* mdb_version(int* major, int* minor, int* patch) {
  char* (*version)(int*, int*, int*) = dlsym(RTLD_NEXT, "mdb_version");
  char* text = version(major, minor, patch);
  if (is("lmdb_1") && major != NULL) *major = 1, *minor = 0, *patch = 0;
  return text;
}
