#include "pack/row_shards.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <deque>

#include "admin/output/plain_text.h"
#include "pack/released_files.h"
#include "pack/row_reader.h"
#include "pack/shard_reader.h"
#include "pack/shard_writer.h"
#include "pack/spread.h"

namespace trainfs::tfs::pack {
namespace {

uint64_t extendFingerprint(uint64_t fingerprint, std::string_view text) {
  return XXH3_64bits_withSeed(text.data(), text.size(), fingerprint);
}

// The shard after the finished ones, without its count of samples.
ListedShard nextRowShard(const RowGroup& group, bool isLast) {
  const std::string stem = fmt::format("shard-{:06}-{:06}", group.number, group.shards.size());
  return {.index = stem + ".idx",
          .fingerprint = extendFingerprint(group.fingerprint, isLast ? stem + " last" : stem),
          .tars = {stem + ".tar"}};
}

// False: the target does not have that shard.
bool adoptRowShard(const std::string& target, RowGroup& group, bool isLast) {
  ListedShard listed = nextRowShard(group, isLast);
  std::optional<ShardReader> reader;
  try {
    reader.emplace(target, listed);
  } catch (const Failure&) {
    return false;
  }
  for (const Member& member : reader->index().members) {
    const std::string_view name = std::string_view(member.key).substr(0, member.key.rfind('/'));
    while (group.resumedFile + 1 < group.files.size() &&
           group.files[group.resumedFile].name != name) {
      ++group.resumedFile;
      group.resumedRows = group.resumedChecksums = 0;
    }
    ++group.resumedRows;
    group.resumedChecksums += member.checksum;
  }
  listed.samples = reader->index().members.size();
  group.shards.push_back(std::move(listed));
  group.storedBytes += reader->storedBytes();
  group.isFinished = isLast;
  return true;
}

// Empty files for tars whose number is not known in advance. They are created in batches, because
// only consecutive files are spread evenly over the OSTs. Thread-safe.
class SpareTars {
 public:
  explicit SpareTars(std::string target) : target_(std::move(target)) {}
  ~SpareTars() {
    for (const std::string& name : names_) unlink((target_ + "/" + name).c_str());
  }

  std::string take() {
    constexpr size_t kBatchFiles = 64;
    const MutexLock lock(mutex_);
    if (names_.empty()) {
      std::vector<std::string> batch;
      while (batch.size() < kBatchFiles)
        batch.push_back(fmt::format("{}data.rows-{:06}.tar", kPartialPrefix, created_++));
      createSpreadFiles(target_, batch);
      names_.assign(batch.begin(), batch.end());
    }
    std::string name = std::move(names_.front());
    names_.pop_front();
    return name;
  }

 private:
  const std::string target_;
  Mutex mutex_;
  std::deque<std::string> names_ GUARDED_BY(mutex_);
  uint64_t created_ GUARDED_BY(mutex_) = 0;
};

// Writes the shards that a group still lacks.
class RowGroupWriter {
 public:
  RowGroupWriter(const PackJob& job, RowGroup& group, SpareTars& spares, Workers& workers)
      : job_(job), group_(group), spares_(spares), workers_(workers) {}

  void run() {
    const auto unread = group_.files.subspan(group_.resumedFile);
    RestoreAhead restores(job_.source, unread.size(), [&](size_t i) { return &unread[i]; });
    for (size_t number = group_.resumedFile; number < group_.files.size(); ++number) {
      restores.reach(number - group_.resumedFile);
      const SourceFile& file = group_.files[number];
      RowReader reader(job_.source, file);
      uint64_t rows = number == group_.resumedFile ? skipPackedRows(reader, file) : 0;
      uint64_t shownBytes = 0;
      while (const auto row = reader.next()) {
        reader.check(*row);
        add(file, rows++, row->text);
        if (reader.readBytes() != shownBytes)
          workers_.advance(reader.readBytes() - std::exchange(shownBytes, reader.readBytes()));
      }
      if (const std::string warning = reader.warning(); !warning.empty()) {
        if (job_.isStrict) throw Failure(EINVAL, warning);
        workers_.warn(printable(warning));
      }
      workers_.advance(file.sizeBytes - shownBytes);
    }
    if (!tars_.empty()) finish(true);
    group_.isFinished = true;
  }

 private:
  // A corrupt download shows only at the end of its stream, and a new download may have the same
  // size and time. So the rows are compared with those that were packed.
  uint64_t skipPackedRows(RowReader& reader, const SourceFile& file) const {
    uint64_t checksums = 0;
    for (uint64_t skipped = 0; skipped < group_.resumedRows; ++skipped)
      if (const auto row = reader.next()) checksums += checksumOf(row->text);
    if (checksums == group_.resumedChecksums) return group_.resumedRows;
    const std::string firstIndex = job_.target + "/" + group_.shards.front().index;
    if (unlink(firstIndex.c_str()) != 0) failOn(firstIndex);
    throw Failure(EAGAIN, job_.source + "/" + file.path() +
                              ": it has changed since the earlier run; run the command again");
  }

  void add(const SourceFile& file, uint64_t row, std::string_view text) {
    if (!tars_.empty() && (tars_[0].size() + (text.size() / 2) >= job_.plan.shardBytes ||
                           indexBytes_ >= kPlannedIndexBytesMax))
      finish(false);
    if (tars_.empty()) tars_.emplace_back(job_.target + "/" + spares_.take());
    index_.members.push_back(appendMember({.key = rowKey(file.name, row),
                                           .type = std::string(kRowType),
                                           .codec = job_.plan.codec,
                                           .mode = file.mode,
                                           .mtimeNanoseconds = file.mtimeNanoseconds},
                                          text, tars_[0]));
    if (index_.members.back().codec != job_.plan.codec)
      workers_.warn(mixedCompressionText(index_.members.back().key));
    indexBytes_ += plannedIndexBytes(index_.members.back().key.size());
  }

  void finish(bool isLast) {
    PlannedShard shard{.listed = nextRowShard(group_, isLast)};
    shard.listed.samples = index_.members.size();
    shard.tars.push_back({shard.listed.tars[0]});
    index_.fingerprint = shard.listed.fingerprint;
    group_.storedBytes += finishShard(job_.target, shard, tars_, index_);
    group_.shards.push_back(shard.listed);
    tars_.clear();
    index_ = {};
    indexBytes_ = 0;
  }

  const PackJob& job_;
  RowGroup& group_;
  SpareTars& spares_;
  Workers& workers_;
  std::vector<TarWriter> tars_;  // that of the open shard, if there is one
  ShardIndex index_;
  uint64_t indexBytes_ = 0;
};

}  // namespace

RowShards::RowShards(const PackJob& job, const std::vector<SourceFile>& files, Workers& workers)
    : job_(job), workers_(workers) {
  const std::string options =
      fmt::format("rows {} {}", codecName(job.plan.codec), job.plan.shardBytes);
  for (auto file = files.begin(); file != files.end();) {
    const auto begin = file;
    uint64_t fingerprint = extendFingerprint(0, options);
    for (uint64_t bytes = 0; file != files.end() && bytes < job.plan.shardBytes; ++file) {
      bytes += file->sizeBytes;
      fingerprint = extendFingerprint(fingerprint, file->fingerprintText());
    }
    groups_.push_back({groups_.size(), {begin, file}, fingerprint});
  }
}

void RowShards::findFinished() {
  workers_.run("looking for finished shards", groups_.size(), 0, [&](size_t number) {
    while (adoptRowShard(job_.target, groups_[number], false)) continue;
    adoptRowShard(job_.target, groups_[number], true);
  });
  if (workers_.code() != 0) throw Failure(workers_.code(), "cannot read the finished shards");
}

bool RowShards::hasRowsLeft() const {
  // A group without rows has no shard that could mark it as finished.
  const auto hasRows = [&](const SourceFile& file) {
    return RowReader(job_.source, file).next().has_value();
  };
  return std::ranges::any_of(groups_, [&](const RowGroup& group) {
    return !group.isFinished && std::ranges::any_of(group.files, hasRows);
  });
}

void RowShards::writeRest() {
  std::vector<RowGroup*> unfinished;
  uint64_t sourceBytes = 0;
  for (RowGroup& group : groups_) {
    if (group.isFinished) continue;
    unfinished.push_back(&group);
    for (const SourceFile& file : group.files.subspan(group.resumedFile))
      sourceBytes += file.sizeBytes;
  }
  SpareTars spares(job_.target);
  workers_.run("packing groups of files", unfinished.size(), sourceBytes, [&](size_t number) {
    RowGroupWriter(job_, *unfinished[number], spares, workers_).run();
  });
}

std::vector<ListedShard> RowShards::shards() const {
  std::vector<ListedShard> all;
  for (const RowGroup& group : groups_)
    all.insert(all.end(), group.shards.begin(), group.shards.end());
  return all;
}

uint64_t RowShards::storedBytes() const {
  uint64_t bytes = 0;
  for (const RowGroup& group : groups_) bytes += group.storedBytes;
  return bytes;
}

}  // namespace trainfs::tfs::pack
