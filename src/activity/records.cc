#include "activity/records.h"

#include <algorithm>
#include <functional>
#include <unordered_map>

namespace trainfs::activity {
namespace {

template <typename Row, typename Key>
void subtractRows(const std::vector<Row>& before, std::vector<Row>& now, Key Row::* key) {
  std::unordered_map<Key, const Usage*> earlier;
  for (const Row& row : before) earlier[row.*key] = &row.usage;
  for (Row& row : now)
    if (const auto found = earlier.find(row.*key); found != earlier.end())
      row.usage = row.usage.since(*found->second);
}

}  // namespace

void FileUse::add(const FileUse& more) {
  readBytes += more.readBytes;
  writtenBytes += more.writtenBytes;
  requests += more.requests;
  microseconds += more.microseconds;
  if (more.sizeBytes == 0) return;
  sizeBytes = more.sizeBytes;
  stripes = more.stripes;
  chain = more.chain;
  shape = more.shape;
}

void addFile(std::vector<FileUse>& files, const FileUse& more) {
  const auto known = std::ranges::find(files, more.inode, &FileUse::inode);
  if (known == files.end()) return files.push_back(more);
  known->add(more);
}

void keepSlowest(std::vector<FileUse>& files, size_t most) {
  std::ranges::sort(files, std::greater{}, &FileUse::microseconds);
  if (files.size() > most) files.resize(most);
}

View changeBetween(const View& before, View now) {
  if (before.epoch != now.epoch) return now;
  now.uptimeMilliseconds -= before.uptimeMilliseconds;
  now.total = now.total.since(before.total);
  subtractRows(before.jobs, now.jobs, &JobUse::row);
  subtractRows(before.mounts, now.mounts, &MountUse::session);
  subtractRows(before.osts, now.osts, &OstUse::index);
  return now;
}

}  // namespace trainfs::activity
