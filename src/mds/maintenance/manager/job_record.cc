#include "mds/maintenance/manager/job_record.h"

#include "trainfs/base/codec.h"
#include "trainfs/types.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kJobRecordVersion = 1;

}  // namespace

std::string encodeJobRecord(const RebalanceJob& job) {
  Writer out;
  out.put(kJobRecordVersion).put(job.id).put(static_cast<uint8_t>(job.state));
  out.putString(job.pool).put(job.thresholdPercent).put(static_cast<uint8_t>(job.automatic));
  out.put(job.startedSeconds).put(job.endedSeconds);
  out.put(job.bytesLeft).put(job.bytesMoved).put(job.filesMoved).put(job.membersMoved);
  out.putString(std::string_view(job.message).substr(0, kStatusTextBytesMax));
  return out.take();
}

std::optional<RebalanceJob> decodeJobRecord(std::string_view bytes) {
  RebalanceJob job;
  if (bytes.empty()) return job;
  Reader in(bytes);
  if (in.get<uint8_t>() != kJobRecordVersion) return std::nullopt;
  job.id = in.get<uint64_t>();
  job.state = static_cast<RebalanceJob::State>(in.get<uint8_t>());
  job.pool = in.getString(kPoolNameBytesMax);
  job.thresholdPercent = in.get<uint8_t>();
  const auto automatic = in.get<uint8_t>();
  job.automatic = automatic != 0;
  job.startedSeconds = in.get<int64_t>();
  job.endedSeconds = in.get<int64_t>();
  job.bytesLeft = in.get<uint64_t>();
  job.bytesMoved = in.get<uint64_t>();
  job.filesMoved = in.get<uint64_t>();
  job.membersMoved = in.get<uint64_t>();
  job.message = in.getString(kStatusTextBytesMax);
  if (!in.finished() || job.state > RebalanceJob::State::kCancelled || automatic > 1 ||
      job.thresholdPercent == 0 || job.thresholdPercent > 100)
    return std::nullopt;
  return job;
}

}  // namespace trainfs::mds
