// A change of an entry that the client carries out itself, in a directory that it holds. It decides
// by its caches, and produces the outcome that the MDS will come to. Used by one thread at a time.
#pragma once

#include <cstdint>
#include <functional>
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

  bool planCreate(const CreateOp& op);
  bool planRemoval(const std::string& name);
  std::optional<Outcome> create();
  Node touchedDirectory(Time time) const;

  Client& client_;
  uint64_t ticket_;
  uint64_t victimTicket_ = 0;  // of an rmdir
  uint64_t failures_ = 0;      // of the queue
  Node directory_;
  BatchedChange change_;
};

// Nothing: the client does not cache the directory, or it admits no local changes.
std::optional<Node> readHeldDirectory(Client& client, InodeId id);
// As the MDS dates a directory whose entries change.
Node touchDirectory(Node directory, Time time);
// The inode's attributes, if the client may remove its name in that directory without the MDS.
std::optional<Attributes> findPlainVictim(Inodes& inodes, InodeId id, InodeId directory);
// Asks for the hold if it is due, and runs `next` when no request for it is in flight.
void awaitHold(Client& client, const Identity& caller, InodeId directory, bool creates,
               std::function<void()> next);

// Under write-behind a mutation may ask for a hold, and waits for one that is on its way: a
// request of its own would take as long. Runs `next` then, and in all other cases at once.
void prepareLocalChange(Client& client, const Identity& identity, const Operation& op,
                        std::function<void()> next);
// Without write-behind, a mutation that goes to the MDS asks for a hold in the background.
void noteSynchronous(Client& client, const Identity& identity, const Operation& op);
// A program that removes a tree opens each directory first, so the hold can arrive meanwhile.
void noteDirectoryOpened(Client& client, Inode& directory);
// After Inodes::takeAhead(). A local rmdir must know all entries.
void noteListed(Client& client, const DirPage& page, Instant askedAt);

}  // namespace trainfs::client::ops
