// The names that the kernel may be keeping, absent ones included: it is made to forget those that
// others change, and no others, since what is mounted on a name goes with it. Any thread.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "client/cache/inode.h"
#include "client/cache/name_set.h"
#include "trainfs/types.h"

namespace trainfs::client {

// What the MDS has said of a name.
struct ToldName {
  InodeId directory;
  std::string name;
  bool keep = false;    // until it is recalled
  Instant askedAt = 0;  // the clock of Inodes, before the MDS was asked
};

enum class NameOf : uint8_t { kDirectory, kOther };
// A directory's name is looked up again now and then. See KeptNames::take.
inline constexpr double kDirectoryNameSeconds = 10;

// What the kernel is to forget.
struct StaleName {
  InodeId directory;
  std::string name;          // empty: all of them
  bool toBeChecked = false;  // it may lead where it did: what is mounted on it stays then
};

class KeptNames {
 public:
  // Names beyond that are looked up each time, until the kernel has forgotten those of a directory.
  static constexpr size_t kNamesMax = 4 * 1024 * 1024;

  // To be asked before the kernel is told that it may keep the name. False: it may not.
  bool add(const ToldName& told, NameOf what);
  bool has(InodeId directory, std::string_view name) const;

  // Names of answers that were asked for earlier are not kept any more. Empty: all of them.
  void recalled(InodeId directory, std::string_view name, Instant at);

  // Some of the directory's, which the kernel is to check when it uses them next. While it is just
  // learning from an earlier answer that it may keep a name, it would not: so it forgets files that
  // it was told of a moment ago. On directories there may be mounts.
  std::vector<StaleName> take(InodeId directory, size_t most);
  // One of each directory that the kernel was told names of a moment ago. When it has checked that
  // one, it has entered the others, too, and will forget them with all names.
  std::vector<StaleName> fresh() const;
  void drop(InodeId directory);  // the kernel has forgotten the directory itself

  // When there are too many, the directory that has most; or none.
  InodeId crowded() const;

  // While this client changes names in a directory, the kernel forgets none there.
  class Changing {
   public:
    Changing(KeptNames& names, std::vector<InodeId> directories);
    ~Changing();
    Changing(const Changing&) = delete;
    Changing& operator=(const Changing&) = delete;
    const std::vector<InodeId>& directories() const { return directories_; }

   private:
    KeptNames& names_;
    const std::vector<InodeId> directories_;
  };
  bool isChanging(InodeId directory) const;

 private:
  static constexpr uint32_t kFreshSeconds = 2;
  static constexpr size_t kPlaces = 4096;  // several names share one
  static size_t placeOf(InodeId directory, std::string_view name);
  uint32_t now() const;

  struct Names {
    NameSet set;
    uint32_t toldAt = 0;
  };
  const std::chrono::steady_clock::time_point begunAt_ = std::chrono::steady_clock::now();
  mutable std::mutex mutex_;
  std::unordered_map<InodeId, Names> names_;
  size_t size_ = 0;
  std::array<Instant, kPlaces> recalledAt_{};
  std::unordered_map<InodeId, uint32_t> changing_;
};

}  // namespace trainfs::client
