// The lease on the entries of one reply to READDIRPLUS. It lets the calls that follow a listing, as
// in `ls -l`, find the entries in the kernel. The thread that builds the reply owns it.
#pragma once

#include <optional>
#include <vector>

#include "client/cache/entry_table.h"
#include "fuse_client/kernel/name_leases.h"
#include "trainfs/types.h"

namespace trainfs::client {

class Client;

// How long the entries of the directory have not changed, as far as its ctime shows. Unlike the
// entry table, this covers the time before the client first used the directory.
NameLeases::Clock::duration quietByCtime(Client& client, const NameLeases& leases,
                                         InodeId directory);

class ListingLease {
 public:
  using Duration = NameLeases::Clock::duration;

  ListingLease(Client& client, NameLeases& leases, const void* handle, int caller)
      : client_(client), leases_(leases), handle_(handle), caller_(caller) {}
  ~ListingLease();  // cancels a lease that was not delivered
  ListingLease(const ListingLease&) = delete;
  ListingLease& operator=(const ListingLease&) = delete;

  // Returns the timeout that the entry may have in the reply. All entries are of one directory.
  std::optional<Duration> add(EntryName entry, InodeId inode);
  void delivered();

 private:
  void acquire(EntryName entry);

  Client& client_;
  NameLeases& leases_;
  const void* const handle_;
  const int caller_;
  bool tried_ = false;
  Duration duration_{};
  NameLeases::LeasePtr lease_;
  std::vector<NameLeases::NameKey> listed_;
};

}  // namespace trainfs::client
