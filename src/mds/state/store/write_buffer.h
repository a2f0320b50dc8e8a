// Changes of keys that are in memory only, each with the version that made it, and what a view
// looks like with them on top. One thread changes it; any number read the versions that it is done
// with.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <unordered_map>

#include "lmdb/key_order.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

class WriteBuffer {
 public:
  using Version = uint64_t;                       // from 1 on
  using Value = std::optional<std::string_view>;  // nothing: the key is erased
  struct Change {
    std::string_view key;
    Value value;
  };

  // ---- the writer's; `version` is the newest, which nobody else reads yet ----
  void set(std::string_view key, Value value, Version version);
  void undo(Version version);
  void writeTo(Txn& txn) const;  // the last word of each key, in their order
  void forEachKey(const std::function<void(std::string_view)>& visit) const;  // in order
  size_t changes() const { return changes_.size(); }
  size_t bytes() const { return bytes_; }  // of keys and values; no less than that

  // ---- as View has them, of `below` with the changes up to that version ----
  Value get(const View& below, Version version, std::string_view key) const;
  void scan(const View& below, Version version, std::string_view from, std::string_view prefix,
            const View::Visit& visit) const;

  // The change that counts at that version: for this key, or for the first one from it on.
  std::optional<Change> find(std::string_view key, Version version) const;
  std::optional<Change> firstFrom(std::string_view key, Version version) const;

 private:
  struct NewestFirst {
    using is_transparent = void;
    bool operator()(const auto& a, const auto& b) const {
      int order = compareKeys(a.first, b.first);
      return order != 0 ? order < 0 : a.second > b.second;
    }
  };
  using Changes =
      std::map<std::pair<std::string, Version>, std::optional<std::string>, NewestFirst>;
  static constexpr Version kBeforeAll = 0;

  std::optional<Change> firstBehind(std::string_view key, Version version) const;
  std::optional<Change> first(std::pair<std::string_view, Version> from, Version version) const;

  mutable std::mutex mutex_;  // over the map's order; what others may read of it never changes
  Changes changes_;
  // The newest change of each key, for lookups without a search. The oldest one owns the key's text.
  std::unordered_map<std::string_view, Changes::iterator> newest_;
  size_t bytes_ = 0;
};

}  // namespace trainfs::mds
