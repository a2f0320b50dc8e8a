// Takes a recovery checkpoint: a dump of each MDT's store (docs/design/recovery.md).
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstring>
#include <ctime>
#include <fstream>

#include "admin/cluster/call_leader.h"
#include "admin/cluster/cluster.h"
#include "admin/health/clock_health.h"
#include "backup/engine/backup_source.h"
#include "backup/store_dump.h"

namespace trainfs::tfs {
namespace {

constexpr uint64_t kKeepReplacedSecondsLeast = 86400;
constexpr size_t kKeysPerRelease = 1024;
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

class Checkpoint final : public BackupSource {
 public:
  Checkpoint(std::vector<Mount> mdts, const backup::BackupClass& of) : mdts_(std::move(mdts)) {
    const auto keepSeconds =
        std::clamp<uint64_t>(3 * of.everySeconds, kKeepReplacedSecondsLeast, UINT32_MAX);
    for (const auto& mdt : mdts_) {
      names_.push_back(dumpNameOf(mdt.mdt));
      replaced_.emplace_back();
      askForCheckpoint(mdt, [&](MdsConnection& mds) { return dump(mds, mdt, keepSeconds); });
    }
  }

  StoredBackup storeAt(Repository& repository, int64_t seconds) override {
    return repository.store(scratch_.path(), names_, backup::kCheckpointClass, seconds, "");
  }

  // This checkpoint no longer needs the objects that moves had replaced before it.
  void noteStored() override {
    for (size_t i = 0; i < mdts_.size(); ++i)
      askForCheckpoint(mdts_[i], [&](MdsConnection& mds) { return release(mds, replaced_[i]); });
  }

 private:
  int dump(MdsConnection& mds, const Mount& mdt, uint32_t keepSeconds) {
    timespec now{};
    clock_gettime(CLOCK_REALTIME, &now);
    now.tv_sec += clockCorrection_;
    auto request = mds.mds().dumpStoreRequest();
    request.setKeepSeconds(keepSeconds);
    const auto reply = mds.call(request);
    if (reply.getError() != 0) return reply.getError();
    std::ofstream out(joinPath(scratch_.path(), names_.back()), std::ios::binary);
    out << backup::encodeDumpHeader({mdt.fsname,
                                     static_cast<uint16_t>(mdt.mdt),
                                     {now.tv_sec, static_cast<uint32_t>(now.tv_nsec)}});
    replaced_.back().clear();
    uint64_t count = 0;
    auto copy = reply.getCopy();
    for (bool end = false; !end && out;) {
      mds.extendDeadline();
      const auto part = mds.call(copy.nextRequest());
      backup::DumpRecords records;
      for (const auto pair : part.getPairs()) {
        records.emplace_back(viewOf(pair.getKey()), viewOf(pair.getValue()));
        if (records.back().first.starts_with(kReplacedKeyType))
          replaced_.back().emplace_back(records.back().first);
      }
      out << backup::encodeDumpBlock(records);
      count += records.size();
      end = part.getEnd();
    }
    out << backup::encodeDumpEnd(count);
    out.close();
    return out ? 0 : errno != 0 ? errno : EIO;
  }

  static int release(MdsConnection& mds, const std::vector<std::string>& keys) {
    for (size_t first = 0; first < keys.size(); first += kKeysPerRelease) {
      auto request = mds.mds().releaseReplacedRequest();
      auto list = request.initKeys(std::min(kKeysPerRelease, keys.size() - first));
      for (uint32_t i = 0; i < list.size(); ++i)
        list.set(i, kj::arrayPtr(keys[first + i].data(), keys[first + i].size()).asBytes());
      mds.extendDeadline();
      if (const int error = mds.call(request).getError(); error != 0) return error;
    }
    return 0;
  }

  const std::vector<Mount> mdts_;
  const int64_t clockCorrection_ = askClockCorrection(mdts_.front());
  const LocalScratch scratch_;
  std::vector<std::string> names_;
  std::vector<std::vector<std::string>> replaced_;  // keys, by MDT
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
