#include "mds/maintenance/manager/job_record.h"

#include "mds/state/model/record_codec.h"
#include "trainfs/types.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kJobRecordVersion = 1;

void jobFields(auto& codec, auto& job) {
  codec(job.id, job.state);
  codec.text(job.pool, kPoolNameBytesMax);
  codec(job.thresholdPercent);
  codec.flag(job.automatic);
  codec(job.startedSeconds, job.endedSeconds);
  codec(job.bytesLeft, job.bytesMoved, job.filesMoved, job.membersMoved);
  codec.text(job.message, kStatusTextBytesMax);
}

}  // namespace

std::string encodeJobRecord(RebalanceJob job) {
  job.message = job.message.substr(0, kStatusTextBytesMax);
  RecordEncoder encoder(kJobRecordVersion);
  jobFields(encoder, job);
  return encoder.take();
}

std::optional<RebalanceJob> decodeJobRecord(std::string_view bytes) {
  RebalanceJob job;
  if (bytes.empty()) return job;
  RecordDecoder decoder(bytes);
  jobFields(decoder, job);
  if (decoder.version() != kJobRecordVersion || !decoder.finished() ||
      job.state > RebalanceJob::State::kCancelled || job.thresholdPercent == 0 ||
      job.thresholdPercent > 100)
    return std::nullopt;
  return job;
}

}  // namespace trainfs::mds
