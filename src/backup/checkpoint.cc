// Takes a recovery checkpoint: a dump of each MDT's store (docs/design/recovery.md).
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <ctime>
#include <exception>
#include <future>

#include "admin/cluster/call_leader.h"
#include "admin/cluster/cluster.h"
#include "admin/health/clock_health.h"
#include "backup/backup_source.h"
#include "backup_formats/store_dump.h"
#include "trainfs/base/exception_words.h"

namespace trainfs::tfs {
namespace {

constexpr uint64_t kKeepReplacedSecondsLeast = 86400;
constexpr size_t kKeysPerRelease = 1024;
constexpr size_t kReplacedKeyBytes = 13;
// About 20 million keys in all. The next checkpoint releases those that do not fit.
constexpr size_t kReplacedBytesMax = 256 * kMiB;
constexpr int kCheckpointAttempts = 2;
constexpr std::chrono::seconds kDumpKeepAliveEvery{10};
constexpr kj::Duration kDumpReplyTimeout = 60 * kj::SECONDS;  // one late reply ends hours of work
constexpr char kReplacedKeyType = 'Y';

std::string_view viewOf(capnp::Data::Reader data) {
  return {data.asChars().begin(), data.size()};
}

void askForCheckpoint(const Mount& mdt, const std::function<int(MdsConnection&)>& question) {
  const Failure error = callLeader(mdt, [&](MdsConnection& mds) {
    const int code = question(mds);
    return Failure(code, std::strerror(code));
  });
  if (error.code == EOPNOTSUPP)
    throw Failure(error.code, "checkpoints need feature level 7; run `tfs upgrade`");
  const std::string& why = error.reasons.empty() ? error.message : error.reasons;
  if (error) throw Failure(error.code, fmt::format("cannot copy MDT {}: {}", mdt.mdt, why));
}

// Passes the dump of one MDT to a sink. What has been passed cannot be taken back, so a dump that
// has begun never continues on another server.
class DumpStream {
 public:
  // `replaced` receives the dump's `Y` keys, one after another, up to `replacedBytesMax`.
  DumpStream(const Repository::Sink& sink, std::string& replaced, size_t replacedBytesMax)
      : sink_(sink), replaced_(replaced), replacedBytesMax_(replacedBytesMax) {}

  // Sets `isDisconnected` if it throws because the MDS has gone away in the middle.
  void run(const Mount& mdt, uint32_t keepSeconds, Time now, bool& isDisconnected) {
    askForCheckpoint(mdt, [&](MdsConnection& mds) -> int {
      auto request = mds.mds().dumpStoreRequest();
      request.setKeepSeconds(keepSeconds);
      const auto reply = mds.call(request);
      if (reply.getError() != 0) return reply.getError();
      try {
        pass(mds, backup::encodeDumpHeader({mdt.fsname, static_cast<uint16_t>(mdt.mdt), now}));
        passRecords(mds, reply.getCopy());
      } catch (const kj::Exception& exception) {
        isDisconnected = exception.getType() == kj::Exception::Type::DISCONNECTED;
        throw Failure(isDisconnected ? ENOTCONN : EIO, words(exception));
      }
      return 0;
    });
    if (sinkFailure_) std::rethrow_exception(sinkFailure_);
  }

 private:
  void passRecords(MdsConnection& mds, rpc::StoreCopy::Client copy) {
    uint64_t count = 0;
    for (bool end = false; !end && !sinkFailure_;) {
      mds.extendDeadline(kDumpReplyTimeout);
      const auto part = mds.call(copy.nextRequest());
      backup::DumpRecords records;
      for (const auto pair : part.getPairs()) {
        const auto key = viewOf(pair.getKey());
        records.emplace_back(key, viewOf(pair.getValue()));
        if (key.starts_with(kReplacedKeyType) && key.size() == kReplacedKeyBytes &&
            replaced_.size() + key.size() <= replacedBytesMax_)
          replaced_ += key;
      }
      pass(mds, backup::encodeDumpBlock(records));
      count += records.size();
      end = part.getEnd();
    }
    pass(mds, backup::encodeDumpEnd(count));
  }

  // The destination may stall for minutes. Its failure must not look like one of the MDS.
  void pass(MdsConnection& mds, std::string_view bytes) {
    if (sinkFailure_) return;
    auto passed = std::async(std::launch::async, [&] { sink_(bytes); });
    while (passed.wait_until(keepAliveAt_) != std::future_status::ready) {
      mds.keepAlive();
      keepAliveAt_ = std::chrono::steady_clock::now() + kDumpKeepAliveEvery;
    }
    try {
      passed.get();
    } catch (...) {
      sinkFailure_ = std::current_exception();
    }
  }

  const Repository::Sink& sink_;
  std::string& replaced_;
  const size_t replacedBytesMax_;
  std::exception_ptr sinkFailure_;
  std::chrono::steady_clock::time_point keepAliveAt_ =
      std::chrono::steady_clock::now() + kDumpKeepAliveEvery;
};

class Checkpoint final : public BackupSource {
 public:
  Checkpoint(std::vector<Mount> mdts, const backup::BackupClass& of)
      : mdts_(std::move(mdts)),
        keepSeconds_(
            std::clamp<uint64_t>(3 * of.everySeconds, kKeepReplacedSecondsLeast, UINT32_MAX)) {}

  BackupResult storeAt(Repository& repository, Time begun) override {
    const std::string name = mdts_.size() == 1 ? dumpNameOf(mdts_[0].mdt) : kBackupDumps;
    const NewBackup made{.className = backup::kCheckpointClass, .seconds = begun.seconds};
    for (int attempt = 1;; ++attempt) {
      std::vector<std::string> replaced;
      bool isDisconnected = false;
      try {
        auto stored = repository.storeStream(name, made, [&](const Repository::Sink& sink) {
          replaced = dumpAll(sink, isDisconnected);
        });
        if (replaced_.empty()) replaced_ = std::move(replaced);
        return {std::move(stored)};
      } catch (const Failure&) {
        if (!isDisconnected || attempt == kCheckpointAttempts) throw;
      }
    }
  }

  // No dump of this run needs the objects that moves had replaced before the first one that was
  // stored. That one still needs those that were replaced later.
  void noteStored() override {
    for (size_t i = 0; i < replaced_.size(); ++i)
      askForCheckpoint(mdts_[i], [&](MdsConnection& mds) { return release(mds, replaced_[i]); });
  }

 private:
  // Returns the `Y` keys by MDT, unless an earlier dump is stored.
  std::vector<std::string> dumpAll(const Repository::Sink& sink, bool& isDisconnected) const {
    std::vector<std::string> replaced(mdts_.size());
    size_t bytesLeft = replaced_.empty() ? kReplacedBytesMax : 0;
    for (size_t i = 0; i < mdts_.size(); ++i) {
      timespec now{};
      clock_gettime(CLOCK_REALTIME, &now);
      const Time time{now.tv_sec + clockCorrection_, static_cast<uint32_t>(now.tv_nsec)};
      DumpStream(sink, replaced[i], bytesLeft).run(mdts_[i], keepSeconds_, time, isDisconnected);
      bytesLeft -= replaced[i].size();
    }
    return replaced;
  }

  static int release(MdsConnection& mds, std::string_view keys) {
    while (!keys.empty()) {
      auto request = mds.mds().releaseReplacedRequest();
      auto list = request.initKeys(std::min(kKeysPerRelease, keys.size() / kReplacedKeyBytes));
      for (uint32_t i = 0; i < list.size(); ++i, keys.remove_prefix(kReplacedKeyBytes))
        list.set(i, kj::arrayPtr(keys.data(), keys.size()).slice(0, kReplacedKeyBytes).asBytes());
      mds.extendDeadline();
      if (const int error = mds.call(request).getError(); error != 0) return error;
    }
    return 0;
  }

  const std::vector<Mount> mdts_;
  const uint32_t keepSeconds_;
  const int64_t clockCorrection_ = askClockCorrection(mdts_.front());
  std::vector<std::string> replaced_;  // of the first dump that was stored, by MDT; or empty
};

}  // namespace

std::string dumpNameOf(uint32_t mdt) {
  return fmt::format("MDT{:04x}", mdt);
}

std::unique_ptr<BackupSource> takeCheckpoint(const Mount& mount, const backup::BackupClass& of) {
  auto [error, mdts] = askMdts(mount);
  if (!error.empty()) throw Failure(EAGAIN, "cannot query the MDS for its MDTs: " + error);
  return std::make_unique<Checkpoint>(std::move(mdts), of);
}

}  // namespace trainfs::tfs
