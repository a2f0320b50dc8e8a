// Loses the reply to the first step of a restore from the trash, loaded with LD_PRELOAD. It runs
// the shell command $BEFORE_REPEAT, and then repeats the step as the client would.
#define _GNU_SOURCE  // NOLINT(readability-identifier-naming): named by glibc
#include <dlfcn.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/ioctl.h>

// As in include/trainfs/protocol/ioctls.h.
struct TrashCall {
  unsigned long long offer;
  unsigned char verb, rest[16135];
};
enum { kRestoreVerb = 1 };

int ioctl(int file, unsigned long command, ...) {
  __typeof__(ioctl)* real = dlsym(RTLD_NEXT, "ioctl");
  va_list arguments;
  va_start(arguments, command);
  struct TrashCall* call = va_arg(arguments, void*);
  va_end(arguments);
  if ((unsigned)command == _IOWR('t', 0x83, struct TrashCall) && call->verb == kRestoreVerb &&
      getenv("LD_PRELOAD") != NULL) {
    struct TrashCall first = *call;
    unsetenv("LD_PRELOAD");
    // NOLINTNEXTLINE(bugprone-command-processor): the test supplies the command
    if (real(file, command, &first) != 0 || system("eval \"$BEFORE_REPEAT\"") != 0) abort();
  }
  return real(file, command, call);
}
