// Keeps the entry table coherent with one of this client's mutations, for which the MDS recalls
// nothing. Create it before the mutation is sent. Used by one thread at a time.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "client/cache/inodes.h"
#include "client/mds/mds_client.h"

namespace trainfs::client::ops {

class EntryChange {
 public:
  EntryChange(Inodes& inodes, const Operation& op);
  // Without finish(), the entries count as unknown.
  ~EntryChange() { finish(nullptr); }
  EntryChange(const EntryChange&) = delete;
  EntryChange& operator=(const EntryChange&) = delete;

  // `outcome` is null if the mutation has failed. Only the first call counts.
  void finish(const Outcome* outcome);

 private:
  enum class Effect {
    kAdded,  // leads to Outcome::node afterwards
    kRemoved,
    kMoved,    // the old name of a rename
    kUnknown,  // exchanged, or replaced by a whiteout
  };
  struct Name {
    InodeId directory;
    std::string name;
    Effect effect;
  };

  static std::vector<Name> namesOf(const Operation& op);
  static Effect effectOn(const TouchedEntry& entry);
  static std::optional<InodeId> resultOf(Effect effect, const Outcome* outcome);

  Inodes& inodes_;
  std::vector<Name> names_;
  const Instant askedAt_;
};

}  // namespace trainfs::client::ops
