// tfs pack --verify, for shards whose members are not simply the files of the source.
#include <fcntl.h>

#include <algorithm>
#include <atomic>

#include "pack/pack_job.h"
#include "pack/released_files.h"
#include "pack/row_reader.h"
#include "pack/shard_reader.h"

namespace trainfs::tfs::pack {
namespace {

// The sum of these over the members of a source file does not depend on their order, so neither
// side has to be held in memory.
uint64_t memberDigest(std::string_view name, uint64_t checksum) {
  return XXH3_64bits_withSeed(name.data(), name.size(), checksum);
}

uint64_t sourceDigest(const PackJob& job, const SourceFile& listed) {
  if (listed.label >= 0) return memberDigest(listed.name, checksumOf(std::to_string(listed.label)));
  if (job.options.takesRows != true || listed.extraReason != nullptr) {
    const File file(job.source + "/" + listed.path(), O_RDONLY);
    return memberDigest(listed.name, file.checksum(file.size()));
  }
  uint64_t digest = 0, number = 0;
  RowReader reader(job.source, listed);
  while (const auto row = reader.next()) {
    const Member member{rowKey(listed.name, number++), std::string(kRowType)};
    digest += memberDigest(member.name(), checksumOf(row->text));
  }
  return digest;
}

}  // namespace

void compareWithSource(const PackJob& job, Workers& workers) {
  std::vector<SourceFile> files = listSource(job, workers).files;
  announceDownload(job.source, files, workers);
  applyNaming(files, job.options, job.plan);
  const auto shards = readManifest(job.target).all();
  std::vector<std::atomic<uint64_t>> digests(files.size());
  std::atomic<size_t> shardsRead{0};
  workers.run("reading indexes", shards.size(), 0, [&](size_t number) {
    const ShardReader reader(job.target, shards[number]);
    std::string lastUnknown;
    for (const Member& member : reader.index().members) {
      const bool isRow = job.options.takesRows == true && !member.type.empty();
      const std::string name = isRow ? member.key.substr(0, member.key.rfind('/')) : member.name();
      const auto found = std::ranges::lower_bound(files, name, {}, &SourceFile::name);
      if (found != files.end() && found->name == name)
        digests[found - files.begin()] += memberDigest(member.name(), member.checksum);
      else if (std::exchange(lastUnknown, name) != name)
        workers.fail(EBADMSG, name + ": it is in the shards, but not in the source");
    }
    ++shardsRead;
  });
  if (shardsRead != shards.size()) return;
  constexpr size_t kTasksMax = 4096;
  const size_t tasks = std::min(files.size(), kTasksMax);
  RestoreAhead restores(job.source, files.size(), [&](size_t i) { return &files[i]; });
  workers.run("comparing with the source", tasks, 0, [&](size_t task) {
    for (size_t i = task * files.size() / tasks; i < (task + 1) * files.size() / tasks; ++i)
      workers.attempt([&] {
        restores.reach(i);
        if (sourceDigest(job, files[i]) == digests[i]) return;
        throw Failure(EBADMSG, job.source + "/" + files[i].path() +
                                   (digests[i] == 0 ? ": it is not in the shards"
                                                    : ": it differs from its copy in the shards"));
      });
  });
}

}  // namespace trainfs::tfs::pack
