#include "trainfs/process/server_process.h"

#include <kj/debug.h>
#include <signal.h>
#include <unistd.h>

#include <climits>

#include "base/descriptor_limit.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/process/service_manager.h"

namespace trainfs {

void ServerProcess::KjLog::logMessage(kj::LogSeverity, const char* file, int line, int,
                                      kj::String&& text) {
  spdlog::warn("{}:{}: {}", file, line, text.cStr());
}

ServerProcess::ServerProcess(ProgramOptions& options)
    : options_(options), descriptorsMax_(raiseDescriptorLimit()) {
  for (int number : {SIGTERM, SIGINT, SIGHUP, SIGUSR2}) kj::UnixEventPort::captureSignal(number);
  signal(SIGPIPE, SIG_IGN);
}

void ServerProcess::serving(std::string status) {
  std::lock_guard lock(mutex_);
  status_ = std::move(status);
  service_manager::ready(status_);
}

kj::Promise<void> ServerProcess::asksToStop(kj::UnixEventPort& port) {
  auto signalled = port.onSignal(SIGTERM).exclusiveJoin(port.onSignal(SIGINT));
  return signalled.ignoreResult()
      .exclusiveJoin(rereadForever(port))
      .exclusiveJoin(toggleDebugForever(port))
      .then([] {
        service_manager::stopping();
        spdlog::info("stopping");
      });
}

kj::Promise<void> ServerProcess::rereadForever(kj::UnixEventPort& port) {
  for (;;) {
    co_await port.onSignal(SIGHUP);
    service_manager::reloading();
    options_.reread();
    std::lock_guard lock(mutex_);
    service_manager::ready(status_);
  }
}

kj::Promise<void> ServerProcess::toggleDebugForever(kj::UnixEventPort& port) {
  for (;;) {
    co_await port.onSignal(SIGUSR2);
    options_.toggleDebug();
  }
}

int runServer(ProgramOptions& options, int argc, char** argv,
              const std::function<int(ServerProcess&)>& serve) {
  options.parseOrExit(argc, argv);
  ServerProcess process(options);
  try {
    return serve(process);
  } catch (const StopRequested& stop) {
    spdlog::info("{}", stop.what());
    return 0;
  } catch (const kj::Exception& exception) {
    spdlog::critical("{}", words(exception));
  } catch (const std::exception& exception) {
    spdlog::critical("{}", exception.what());
  }
  return 1;
}

}  // namespace trainfs
