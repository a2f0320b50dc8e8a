// A create or unlink that the client carries out itself, in a directory that it holds. It decides
// by its caches, and produces the outcome that the MDS will come to. Used by one thread at a time.
#pragma once

#include <cstdint>
#include <optional>

#include "client/client.h"

namespace trainfs::client::ops {

class LocalChange {
 public:
  // Nothing: the mutation needs the MDS. Call it before EntryChange drops the entry.
  static std::optional<LocalChange> plan(Client& client, const Identity& identity,
                                         const Operation& op);

  // Queues the change for the MDS. Nothing: the mutation needs the MDS after all.
  std::optional<Outcome> run();

 private:
  LocalChange(Client& client, uint64_t ticket) : client_(client), ticket_(ticket) {}

  bool readDirectory(InodeId id);
  bool planCreate(const CreateOp& op);
  bool planUnlink(const UnlinkOp& op);
  std::optional<Outcome> create();
  Node touchedDirectory(Time time) const;

  Client& client_;
  uint64_t ticket_;
  Node directory_;
  BatchedChange change_;
};

// Tells the client that a mutation goes to the MDS, so that it can ask for a hold.
void noteSynchronous(Client& client, const Identity& identity, const Operation& op);

}  // namespace trainfs::client::ops
