#include "library/ops/listing.h"

#include <sys/stat.h>

#include <vector>

#include "library/ops/attributes.h"
#include "library/ops/paths.h"

namespace trainfs::library {
namespace {

using client::ops::DirectoryReader;

struct ListedName {
  std::string name;
  uint64_t cookie = 0;
  InodeId inode = kNoInode;
  uint32_t mode = 0;
  Found found = {};  // none unless the page had current attributes
};

class NameCollector final : public client::ops::DirectorySink {
 public:
  NameCollector(client::Inodes& inodes, size_t most) : inodes_(inodes), most_(most) {}

  bool addName(const char* name, InodeId inode, uint32_t mode, uint64_t cookie) override {
    if (names.size() == most_) return false;
    names.push_back({name, cookie, inode, mode});
    return true;
  }

  bool addEntry(client::ops::Entry entry, uint64_t cookie) override {
    const Attributes& attributes = entry.taken.attributes;
    if (!addName(entry.name.name.c_str(), attributes.inode, attributes.mode, cookie)) return false;
    Pin pin(inodes_, std::move(entry.inode));
    if (entry.taken.current) names.back().found = {std::move(pin), attributes};
    return true;
  }

  std::vector<ListedName> names;

 private:
  client::Inodes& inodes_;
  const size_t most_;
};

}  // namespace

Listing::Listing(Client& client, InodeId directory, bool withStat)
    : directory_(directory),
      withStat_(withStat),
      reader_(std::make_shared<DirectoryReader>(client, directory, 0)) {}

Task<Result<size_t>> Listing::read(Call& call, uint64_t& cookie,
                                   std::span<trainfs_dirent> entries) {
  size_t count = 0;
  while (count == 0) {
    NameCollector collector(call.client().inodes(), entries.size());
    auto replied = call.reply<Done>();
    reader_->read(
        call.context(), {cookie, withStat_ ? Listed::kNodes : Listed::kNames},
        [&collector, callback = replied.callback()](Result<DirectoryReader::Batch> batch) {
          callback(batch ? batch->copyTo(collector) : batch.error());
        });
    const auto listed = co_await replied;
    if (client::isGone(listed.errnoOrZero())) break;
    if (!listed) co_return listed.error();
    if (collector.names.empty()) break;
    for (auto& each : collector.names) {
      const bool isDots = each.name == "." || each.name == "..";
      if (withStat_ && !isDots && !each.found) {
        auto found = co_await lookUp(call, directory_, each.name);
        if (!found && count == 0) co_return found.error();
        if (!found) co_return count;  // the next call meets the error again
        each.found = *std::move(found);
      }
      cookie = each.cookie;
      if (isDots || (withStat_ && !each.found)) continue;
      trainfs_dirent& entry = entries[count++];
      entry.stat = {.inode = each.inode.value, .mode = each.mode & S_IFMT};
      if (withStat_) entry.stat = describe(each.found);
      entry.name[each.name.copy(entry.name, sizeof entry.name - 1)] = '\0';
    }
  }
  co_return count;
}

Task<Result<InodeId>> findListable(Call& call, std::string path, bool withStat) {
  const auto found = co_await find(call, std::move(path));
  if (!found) co_return found.error();
  if (!S_ISDIR(found->attributes.mode)) co_return Errno(ENOTDIR);
  const auto allowed = co_await call.may(*found, withStat ? kMayRead | kMayExecute : kMayRead);
  if (!allowed) co_return allowed.error();
  co_return found->id();
}

}  // namespace trainfs::library
