// Keeps the shared library from harming its host process. The linker redirects these calls here,
// from all code in the library, including Cap'n Proto and the C++ runtime. meson.build lists them.
#include <kj/exception.h>
#include <netdb.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>

#include <csignal>
#include <exception>
#include <memory>

#include "library/base/process.h"
#include "library/ops/session.h"

using namespace trainfs::library;

namespace {

// Without it, KJ writes to standard error.
class KjLogToHandler final : public kj::ExceptionCallback {
  void logMessage(kj::LogSeverity, const char* file, int line, int, kj::String&& text) override {
    spdlog::warn("{}:{}: {}", file, line, text.cStr());
  }
};

struct ThreadStart {
  void* (*function)(void*);
  void* argument;
};

void* runLibraryThread(void* given) {
  const std::unique_ptr<ThreadStart> start(static_cast<ThreadStart*>(given));
  const KjLogToHandler kjLog;
  return start->function(start->argument);
}

// The library has a C++ runtime of its own, so this does not concern the host's.
[[gnu::constructor]] void catchTermination() {
  std::set_terminate([] { breakLibrary("uncaught exception"); });
}

}  // namespace

// NOLINTBEGIN(readability-identifier-naming): the linker prescribes these names
extern "C" {

int __real_pthread_create(pthread_t*, const pthread_attr_t*, void* (*)(void*), void*);
int __real___cxa_atexit(void (*)(void*), void*, void*);
int __real_socket(int, int, int);
int __real_getaddrinfo(const char*, const char*, const addrinfo*, addrinfo**);
SSL* __real_SSL_new(SSL_CTX*);
int __real_SSL_do_handshake(SSL*);

[[noreturn]] void __wrap_abort() {
  breakLibrary("a check has failed");
}

[[noreturn]] void __wrap___assert_fail(const char* assertion, const char*, unsigned, const char*) {
  breakLibrary(assertion);
}

// The host's signals never go to a thread of the library.
int __wrap_pthread_create(pthread_t* thread, const pthread_attr_t* attributes,
                          void* (*function)(void*), void* argument) {
  sigset_t all, before;
  sigfillset(&all);
  auto* start = new ThreadStart{function, argument};
  pthread_sigmask(SIG_SETMASK, &all, &before);
  const int error = __real_pthread_create(thread, attributes, runLibraryThread, start);
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  if (error != 0) delete start;
  return error;
}

// KJ would ignore SIGPIPE for the whole process.
sighandler_t __wrap_signal(int, sighandler_t) {
  return SIG_DFL;
}

// Static objects are never destroyed, because the library's threads run until the process is gone.
int __wrap___cxa_atexit(void (*function)(void*), void* argument, void* library) {
  if (reinterpret_cast<void*>(function) != reinterpret_cast<void*>(endSessionsAtExit)) return 0;
  return __real___cxa_atexit(function, argument, library);
}

int __wrap_socket(int domain, int type, int protocol) {
  if (isBroken()) {
    errno = kBrokenError;
    return -1;
  }
  const ForkDelay delay;
  const int descriptor = __real_socket(domain, type, protocol);
  if (descriptor >= 0) noteSocket(descriptor);
  return descriptor;
}

int __wrap_getaddrinfo(const char* node, const char* service, const addrinfo* hints,
                       addrinfo** result) {
  const ForkDelay delay;
  return __real_getaddrinfo(node, service, hints, result);
}

SSL* __wrap_SSL_new(SSL_CTX* context) {
  const ForkDelay delay;
  return __real_SSL_new(context);
}

int __wrap_SSL_do_handshake(SSL* connection) {
  const ForkDelay delay;
  return __real_SSL_do_handshake(connection);
}
}
// NOLINTEND(readability-identifier-naming)
