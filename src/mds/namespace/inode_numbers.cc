#include "mds/namespace/inode_numbers.h"

#include <optional>

#include "mds/model/keys.h"
#include "mds/model/records.h"
#include "mds/namespace/namespace.h"

namespace trainfs::mds {
namespace {

// Of the keys from this number on the first.
std::optional<std::pair<InodeId, uint64_t>> jumpFrom(const View& view, InodeId from) {
  std::optional<std::pair<InodeId, uint64_t>> jump;
  view.scan(numbersKey(from), kNumbersPrefix, [&](std::string_view key, std::string_view value) {
    jump = {inodeOfNumbersKey(key), decodeNumber(key, value)};
    return false;
  });
  return jump;
}

}  // namespace

void beginNumbers(Txn& txn, InodeId next) {
  txn.put(kNextInodeKey, encodeNumber(next.value));
  txn.put(numbersKey(next), encodeNumber(next.value));
}

void useNumber(Txn& txn, InodeId inode) {
  auto next = nextInode(txn);
  if (inode < next) return;
  if (inode.value - next.value >= kInodesPerSecond)
    txn.put(numbersKey(inode), encodeNumber(next.value));
  txn.put(kNextInodeKey, encodeNumber(inode.value + 1));
}

void missNumber(Txn& txn, InodeId inode) {
  if (isAccountedFor(txn, inode))
    txn.put(numbersKey({inode.value + 1}), encodeNumber(inode.value));
}

bool isAccountedFor(const View& view, InodeId inode) {
  auto first = jumpFrom(view, {});
  if (!first || inode < first->first || inode >= nextInode(view)) return false;
  auto after = jumpFrom(view, {inode.value + 1});
  return !after || inode.value < after->second;
}

}  // namespace trainfs::mds
