#include "mds/restore.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <stdexcept>
#include <string_view>

#include "backup_formats/store_dump.h"
#include "mds/base/system.h"
#include "mds/cluster/chains/adoption.h"
#include "mds/replica/raft/store_copy.h"
#include "mds/state/accounting/totals_ledger.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

// The MDS would go on with these, and so cut or destroy objects that later files may have: moves,
// truncations, and the reserved numbers of directory holds.
constexpr std::string_view kUnfinishedWork = "MTN";

// No file has got a new layout more than once a second since 2026.
uint64_t generationByClock(Time now) {
  constexpr int64_t kStartOf2026 = 1'767'225'600;
  constexpr int64_t kLeast = 1 << 20;
  return std::clamp<int64_t>(now.seconds - kStartOf2026, kLeast, INT32_MAX);
}

void putRestored(Txn& txn, std::string_view key, std::string_view value) {
  if (key.empty() || kUnfinishedWork.find(key[0]) != std::string_view::npos) return;
  auto row = key.starts_with(kChainsPrefix) ? decodeChainRow(value) : std::nullopt;
  if (row) return txn.put(key, encodeChainRow(chains::suspended(*std::move(row))));
  txn.put(key, value);
}

// The holds are unfinished work too, but the directory totals count them.
void dropRestoredHolds(Txn& txn) {
  TotalsTxn counting(txn);
  for (const auto& key : keysOf(txn, kHoldsPrefix)) counting.erase(key);
  counting.commit();
}

}  // namespace

void restoreMdt(const MdtConfig& mdt, const std::string& dumpFile) {
  std::ifstream in(dumpFile, std::ios::binary);
  if (!in) throw std::runtime_error(dumpFile + ": " + std::strerror(errno));
  const auto found = backup::findDump(in, mdt.target.index);
  if (!found)
    throw std::runtime_error(fmt::format("the checkpoint has no MDT {}, but {} is {}",
                                         mdt.target.index, mdt.directory, targetName(mdt.target)));
  const auto& header = *found;
  if (header.fsname != mdt.target.fsname)
    throw std::runtime_error(fmt::format("the checkpoint is of MDT {} of '{}', but {} is {}",
                                         header.mdt, header.fsname, mdt.directory,
                                         targetName(mdt.target)));
  if (prefixOf(*openJournal(mdt)->store().snapshot()).last.index != 0)
    throw std::runtime_error(mdt.directory +
                             " holds metadata; restore into a new target from mkfs.trainfs --mdt "
                             "--replica");
  StoreDraft draft(mdt.directory, mdt.journal.store);
  backup::readDumpBlocks(in, [&](const backup::DumpRecords& records) {
    const auto txn = draft.store().begin();
    for (const auto& [key, value] : records) putRestored(*txn, key, value);
    txn->commit();
  });
  {
    const auto txn = draft.store().begin();
    requireFormat(*txn, dumpFile);
    dropRestoredHolds(*txn);
    txn->put(kLeastGenerationKey, encodeNumber(generationByClock(systemTime())));
    txn->put(kRecoveredAtKey, encodeTime(header.time));
    txn->commit();
  }
  const Vote vote{.term = prefixOf(*draft.store().snapshot()).last.term};
  draft.finish(vote, {});
  adoptCopy(mdt.directory);
}

}  // namespace trainfs::mds
