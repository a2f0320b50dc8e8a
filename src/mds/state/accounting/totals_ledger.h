// The changes that one command makes to directory totals. The writer's thread.
#pragma once

#include <map>
#include <set>

#include "mds/state/accounting/totals.h"

namespace trainfs::mds {

// All replicas must count the same records for a command, so this belongs to kLevelScale.
inline constexpr size_t kCountedRecordsPerPage = 1024;

// Starts a new count, and does its first page, which is all of it for a small MDT.
void restartTotals(Txn& txn);
// Does the next page of the count.
void countTotals(Txn& txn);

// Collects the changes in memory, so it can be used during a scan.
class TotalsLedger {
 public:
  explicit TotalsLedger(Txn& txn);

  void add(InodeId directory, const DirectoryTotals& totals);
  // Passes the totals of these directories up as far as this MDT has their ancestors. False: that
  // took too many steps, and the directories at which it stopped are marked.
  bool pass(const std::vector<InodeId>& directories);
  void receive(uint16_t sender, const TotalsShare& share);
  void acknowledge(const TotalsShare& share);

  // Call it once, at the end. After a corrupt record it stores nothing, and starts a new count.
  void store();

 private:
  template <typename Record>
  Record& load(std::map<std::string, Record>& loaded, const TotalsKey& key);
  TotalsRecord& change(InodeId directory);
  void addToShare(const ShareId& id, const DirectoryTotals& totals);
  void addToParent(const PassedTotals& passed, const DirectoryTotals& totals);

  Txn& txn_;
  const uint16_t mdt_;
  // By their keys.
  std::map<std::string, TotalsRecord> directories_;
  std::map<std::string, OutgoingShare> outgoing_;
  std::map<std::string, IncomingShare> incoming_;
  std::map<std::string, ShareDigest> digests_;
  std::map<std::string, bool> marks_;  // whether the key is to exist
  std::set<InodeId> unpassed_;
  bool isCorrupt_ = false;
};

// The transaction that apply() gives to an operation. It sees every change of a counted record, so
// no operation has to know of totals.
class TotalsTxn final : public Txn {
 public:
  explicit TotalsTxn(Txn& inner) : inner_(inner) {}

  std::optional<std::string_view> get(std::string_view key) const override {
    return inner_.get(key);
  }
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    inner_.scan(from, prefix, visit);
  }
  void put(std::string_view key, std::string_view value) override {
    beforeChange(key);
    inner_.put(key, value);
  }
  void erase(std::string_view key) override {
    beforeChange(key);
    inner_.erase(key);
  }
  // Adds the changes to the totals in the inner transaction, and does not commit that.
  void commit() override;

 private:
  void beforeChange(std::string_view key);
  void remember(std::string_view key);

  Txn& inner_;
  std::optional<TotalsCursor> cursor_;  // read at the first change of a counted record
  uint16_t mdt_ = 0;
  std::map<std::string, Contribution, std::less<>> before_;
};

}  // namespace trainfs::mds
