// What trainfs-mds and trainfs-oss have in common as processes: signals, logs, limits, and what a
// service manager wants to know. Made in main, after the options and before any thread and the
// event loop; lives there.
#pragma once

#include <kj/async-unix.h>
#include <kj/exception.h>

#include <functional>
#include <mutex>
#include <string>

#include "trainfs/base/config.h"

namespace trainfs {

class ServerProcess {
 public:
  // Takes over SIGTERM, SIGINT, SIGHUP and SIGUSR2 for the event loop, and kj's log; raises the
  // limit of descriptors as far as it goes.
  explicit ServerProcess(ProgramOptions& options);

  size_t descriptorsMax() const { return descriptorsMax_; }

  // Who waits for this server may go on. `status`: what it serves, and where. Any thread.
  void serving(std::string status);
  // Resolves when the process is to end. Until then SIGHUP reads the configuration again, and
  // SIGUSR2 turns debugging on and off.
  kj::Promise<void> asksToStop(kj::UnixEventPort& port);

  // kj's own log lines among ours, in one format: those of the thread on whose stack this is. The
  // main thread has one.
  class KjLog final : public kj::ExceptionCallback {
   public:
    void logMessage(kj::LogSeverity severity, const char* file, int line, int contextDepth,
                    kj::String&& text) override;
  };

 private:
  kj::Promise<void> rereadForever(kj::UnixEventPort& port);
  kj::Promise<void> toggleDebugForever(kj::UnixEventPort& port);

  ProgramOptions& options_;
  KjLog kjLog_;
  size_t descriptorsMax_ = 0;
  std::mutex mutex_;
  std::string status_;  // by mutex_
};

// The end of a server's main(): reads the options, and serves. What is thrown is logged, and status
// 1.
int runServer(ProgramOptions& options, int argc, char** argv,
              const std::function<int(ServerProcess&)>& serve);

}  // namespace trainfs
