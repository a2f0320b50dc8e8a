// The MDTs of the file system. MDT0 keeps in its store who they are, and hears from each every few
// seconds; the others tell it who and where they are, and learn from its answer. Owned by the MDS
// event loop.
#pragma once

#include <kj/async-io.h>

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "mds/base/condition.h"
#include "mds/base/options.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/replica/net/wire.h"
#include "mds/replica/raft/replica_connection.h"
#include "mds/state/namespace/namespace.h"
#include "trainfs/protocol/cluster_map.h"
#include "trainfs/result.h"

namespace trainfs::mds {

class MdtTable {
 public:
  struct Mdt {
    std::vector<std::string> servers;
    TargetStatus status{.active = false};
    kj::TimePoint heardAt = kj::origin<kj::TimePoint>();
  };
  // `servers`: those of this MDT, at any time.
  MdtTable(const Network& network, Store& store, OwnCommands& commands,
           const ServerOptions& options, std::function<std::vector<std::string>()> servers);

  // Whether there are others.
  bool several() const { return !others_.empty(); }
  bool isHere(InodeId inode) const { return inode.birthMdt() == mdt_; }
  kj::Promise<void> pause(kj::Duration delay) { return timer_.afterDelay(delay); }
  // None: there is no such MDT.
  std::vector<std::string> servers(uint16_t mdt) const;
  // The same, of one that MDT0 may have heard of a moment ago. Throws OVERLOADED: it cannot say.
  kj::Promise<std::vector<std::string>> findServers(uint16_t mdt);
  const std::map<uint16_t, Mdt>& others() const { return others_; }
  TargetStatus own() const;
  // own() counts them as free.
  void setTrashBytes(uint64_t bytes) { trashBytes_ = bytes; }
  // All that there are.
  std::vector<MdtAddress> addresses() const;
  // For one more directory below the root: they take turns, as long as they serve.
  uint16_t next();
  void onChange(std::function<void()> changed) { onChange_ = std::move(changed); }
  // What else the others do with their connection to MDT0, as long as it lasts.
  using Besides = std::function<kj::Promise<void>(rpc::Mds::Client)>;
  void besides(Besides besides) { besides_ = std::move(besides); }

  // Connects to a server of another MDT. Rejects if it is not a server of this file system.
  kj::Promise<kj::Own<ReplicaConnection>> connect(uint16_t mdt, std::string server);
  // The first call on a connection to another MDT's leader. Rejects if that refuses this MDT.
  kj::Promise<void> introduce(rpc::MdtPeer::Client peer);
  // Logs and returns why a server of another MDT is refused, or remembers its generation.
  std::string admit(uint16_t mdt, const FileSystemId& offered, const std::string& server);

  // The layout record of the root directory, which MDT0 has; of the others, and empty at first.
  const std::string& rootLayout() const { return rootLayout_; }
  // On the other MDTs: the feature level in MDT0's last reply, and when the next reply arrives.
  FeatureLevel levelOfMdt0() const { return levelOfMdt0_; }
  kj::Promise<void> learned() { return learned_.wait(); }

  // ---- of MDT0 ----

  // Another one says who it is. EINVAL; EEXIST: its index belongs to other metadata.
  kj::Promise<Status> heard(MdtRecord record, TargetStatus status);
  // True if the index belongs to metadata with another ID.
  bool isTaken(uint16_t index, uint64_t id) const;
  // Resolves when those that serve have asked again, and so know the servers that this MDT has now;
  // or after some seconds. Of the others: at once.
  kj::Promise<void> othersLearned();
  // How many of the others are not known to be down. They may not have found a new leader yet.
  size_t countMayServe() const;

  // Runs as long as the server does.
  kj::Promise<void> run();

 private:
  kj::Promise<void> keepRegistered();
  kj::Promise<void> registerAt(const std::string& node, bool othersUntried);
  kj::Promise<void> keepTelling(rpc::Mds::Client mdt0, std::string node, FileSystemId identity);
  void learn(rpc::Mds::RegisterMdtResults::Reader answer, const std::string& node);
  void rememberMdt0();
  void expire();

  const Network& network_;
  kj::Timer& timer_;
  Store& store_;
  OwnCommands& commands_;
  const ServerOptions& options_;
  const std::function<std::vector<std::string>()> servers_;
  const std::string fsname_;
  const uint16_t mdt_;
  const kj::TimePoint startedAt_ = timer_.now();
  std::map<uint16_t, Mdt> others_;
  std::string rootLayout_;  // as MDT0 has told
  uint16_t last_ = 0;       // that had its turn
  FeatureLevel levelOfMdt0_ = 0;
  uint64_t trashBytes_ = 0;
  std::function<void()> onChange_ = [] {};
  Besides besides_ = [](rpc::Mds::Client) -> kj::Promise<void> { return kj::NEVER_DONE; };
  Condition askNow_, learned_;
};

}  // namespace trainfs::mds
