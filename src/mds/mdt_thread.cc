#include "mds/mdt_thread.h"

#include <kj/async-io.h>
#include <kj/debug.h>
#include <pthread.h>
#include <sys/eventfd.h>

#include <utility>

#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/process/server_process.h"

namespace trainfs::mds {
namespace {

kj::AutoCloseFd makeEvent() {
  int fd;
  KJ_SYSCALL(fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  return kj::AutoCloseFd(fd);
}

// Every closed connection and refused call makes exceptions, and their stack traces cost more than
// the rest of the work. They are recorded only while debugging.
class TracesWhileDebugging final : public kj::ExceptionCallback {
 public:
  StackTraceMode stackTraceMode() override {
    return spdlog::should_log(spdlog::level::debug) ? next.stackTraceMode() : StackTraceMode::NONE;
  }
};

}  // namespace

MdtThread::MdtThread(const MdtConfig& mdt, std::unique_ptr<Journal> journal,
                     const ServedMdt::TellRole& tellRole)
    : stop_(makeEvent()) {
  auto failure = kj::newPromiseAndCrossThreadFulfiller<void>();
  failure_ = kj::mv(failure.promise);
  failed_ = kj::mv(failure.fulfiller);
  thread_ = std::thread([this, mdt, tellRole, journal = std::move(journal)]() mutable {
    auto exception = kj::runCatchingExceptions([&] { run(mdt, std::move(journal), tellRole); });
    KJ_IF_MAYBE (e, exception) {
      spdlog::critical("cannot serve on {}: {}", hostPortText(mdt.listen), words(*e));
      failed_->fulfill();
    }
  });
}

MdtThread::~MdtThread() {
  beginStop();
  thread_.join();
}

void MdtThread::beginStop() {
  eventfd_write(stop_, 1);
}

void MdtThread::run(const MdtConfig& mdt, std::unique_ptr<Journal> journal,
                    const ServedMdt::TellRole& tellRole) {
  // "MDT0001", in the log and for top(1) and debuggers.
  auto name = targetName(mdt.target).substr(mdt.target.fsname.size() + 1);
  pthread_setname_np(pthread_self(), name.c_str());
  ServerProcess::KjLog kjLog;
  TracesWhileDebugging traces;
  auto io = kj::setupAsyncIo();
  using Io = kj::LowLevelAsyncIoProvider;
  auto stop = io.lowLevelProvider->wrapInputFd(stop_, Io::ALREADY_CLOEXEC | Io::ALREADY_NONBLOCK);
  eventfd_t times;
  ServedMdt(io, mdt, statistics_, tellRole)
      .run(std::move(journal), stop->read(&times, sizeof times));
}

}  // namespace trainfs::mds
