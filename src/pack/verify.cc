// tfs pack --verify.
#include <fcntl.h>

#include <algorithm>

#include "pack/index_job.h"
#include "pack/pack_job.h"
#include "pack/released_files.h"
#include "pack/shard_reader.h"

namespace trainfs::tfs::pack {
namespace {

class SourceComparison {
 public:
  SourceComparison(const PackJob& job, Workers& workers)
      : source_(job.source),
        files_(source_.empty() ? std::vector<SourceFile>()
                               : scanSource(source_, job.target, workers).files),
        isPacked_(files_.size()) {
    announceDownload(source_, files_, workers);
  }

  // Null if the source has no such file.
  const SourceFile* find(const Member& member) const {
    const auto found = std::ranges::lower_bound(files_, member.name(), {}, &SourceFile::name);
    return found == files_.end() || found->name != member.name() ? nullptr : &*found;
  }

  // Thread-safe.
  void compare(const Member& member) {
    if (source_.empty()) return;
    const std::string path = source_ + "/" + member.name();
    const SourceFile* found = find(member);
    if (found == nullptr)
      throw Failure(EBADMSG, path + ": it is in the shards, but not in the source");
    isPacked_[found - files_.data()] = true;
    const File file(path, O_RDONLY);
    if (file.checksum(file.size()) != member.checksum)
      throw Failure(EBADMSG, path + ": it differs from its copy in the shards");
  }

  void reportUnpacked(Workers& workers) const {
    for (size_t i = 0; i < files_.size(); ++i)
      if (!isPacked_[i])
        workers.fail(EBADMSG, source_ + "/" + files_[i].name + ": it is not in the shards");
  }

 private:
  const std::string source_;
  const std::vector<SourceFile> files_;
  std::vector<std::atomic<bool>> isPacked_;
};

uint64_t samplesOf(const ShardIndex& index) {
  uint64_t samples = 0;
  for (size_t i = 0; i < index.members.size(); ++i)
    if (!index.members[i].type.empty() &&
        (i == 0 || index.members[i].key != index.members[i - 1].key))
      ++samples;
  return samples;
}

}  // namespace

PackTotals verifyDataset(const PackJob& job, Workers& workers) {
  const Manifest manifest = readManifest(job.target);
  const auto shards = manifest.all();
  announceDownload(job.target, shards, true, workers);
  SourceComparison comparison(job, workers);
  PackTotals totals{.shards = manifest.shards.size()};
  std::mutex mutex;
  size_t shardsRead = 0;
  workers.run("verifying shards", shards.size(), 0, [&](size_t number) {
    const ShardReader reader(job.target, shards[number]);
    if (samplesOf(reader.index()) != shards[number].samples)
      workers.fail(EBADMSG, shards[number].index + ": index.json has another number of samples");
    workers.attempt([&] { verifyBinaryIndex(job.target, shards[number], reader.index()); });
    uint64_t sourceBytes = 0;
    const auto& members = reader.index().members;
    RestoreAhead restores(job.source, members.size(),
                          [&](size_t position) { return comparison.find(members[position]); });
    for (const Member& member : members) {
      restores.reach(&member - members.data());
      sourceBytes += member.sizeBytes;
      workers.attempt([&] { comparison.compare(member); });
      workers.attempt([&] { reader.read(member, [](std::string_view) {}); });
    }
    const std::lock_guard lock(mutex);
    ++shardsRead;
    totals.files += reader.index().members.size();
    totals.samples += shards[number].samples;
    totals.sourceBytes += sourceBytes;
    totals.storedBytes += reader.storedBytes();
  });
  if (shardsRead == shards.size()) comparison.reportUnpacked(workers);
  return totals;
}

}  // namespace trainfs::tfs::pack
