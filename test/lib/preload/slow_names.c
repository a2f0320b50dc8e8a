// A name server for tests, loaded with LD_PRELOAD. Names that end in ".test" resolve to 127.0.0.1.
// A lookup hangs while the file $SLOW_NAMES/hold exists, and for ever if the name starts with
// "stuck". Each lookup appends "PID NAME started" and "PID NAME done" to $SLOW_NAMES/lookups.
#define _GNU_SOURCE  // NOLINT(readability-identifier-naming): named by glibc
#include <dlfcn.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void record(const char* name, const char* event) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/lookups", getenv("SLOW_NAMES"));
  FILE* file = fopen(path, "ae");
  if (file == NULL) abort();
  fprintf(file, "%d %s %s\n", getpid(), name, event);
  fclose(file);
}

int getaddrinfo(const char* name, const char* service, const struct addrinfo* hints,
                struct addrinfo** result) {
  __typeof__(getaddrinfo)* real = dlsym(RTLD_NEXT, "getaddrinfo");
  struct addrinfo numeric = hints != NULL ? *hints : (struct addrinfo){0};
  if (name == NULL || strstr(name, ".test") == NULL || (numeric.ai_flags & AI_NUMERICHOST) != 0)
    return real(name, service, hints, result);
  char hold[PATH_MAX];
  snprintf(hold, sizeof hold, "%s/hold", getenv("SLOW_NAMES"));
  record(name, "started");
  while (strncmp(name, "stuck", 5) == 0 || access(hold, F_OK) == 0) usleep(50000);
  record(name, "done");
  numeric.ai_flags &= ~AI_ADDRCONFIG;
  return real("127.0.0.1", service, &numeric, result);
}
