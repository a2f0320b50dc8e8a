// For LD_PRELOAD: counts calls of malloc and calloc in the first 8 bytes of the file $HEAP_CALLS.
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

void* __libc_malloc(size_t bytes);
void* __libc_calloc(size_t count, size_t bytes);

static _Atomic uint64_t early, *calls = &early;

__attribute__((constructor)) static void begin(void) {
  int file = open(getenv("HEAP_CALLS"), O_RDWR | O_CLOEXEC);
  calls = mmap(NULL, sizeof *calls, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
}

void* malloc(size_t bytes) {
  ++*calls;
  return __libc_malloc(bytes);
}

void* calloc(size_t count, size_t bytes) {
  ++*calls;
  return __libc_calloc(count, bytes);
}
