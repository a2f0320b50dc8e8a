// A simulated client: does one operation after the other on names that others change, too, at
// whichever MDT has them, and keeps a book of it.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "client/mds/striped_directories.h"
#include "sim/history.h"
#include "sim/session.h"
#include "sim/world.h"

namespace trainfs::sim {

// Shared by all clients of a world.
struct Books {
  uint64_t moment() { return ++moments; }
  std::vector<Operation> history;
  std::vector<InodeId> directories;  // in which the names are
  uint64_t moments = 0;
  std::string wrong;  // what a client has noticed by itself
};

class Client {
 public:
  Client(World& world, Books& books, World::Host self);

  // One operation after the other. What was not answered before its session ended counts as that.
  kj::Promise<void> step(Step step);
  Step randomStep();
  // A look that asks nobody, if it keeps the name: also while it waits for something else.
  void lookIntoCache(uint32_t name);
  // Has some names of a directory moved to another MDT.
  kj::Promise<void> moveNames();
  // Moves a directory, with its names, below another one or back below the root.
  kj::Promise<void> moveDirectory();
  // Below the root, on that MDT. Before there is any trouble.
  kj::Promise<void> makeDirectory(uint16_t mdt);

 private:
  using Changed = std::optional<Result<client::Outcome>>;  // nothing: nobody can tell
  kj::Promise<Changed> change(client::Operation operation, InodeId directory, std::string name,
                              uint32_t uid);
  kj::Promise<Result<client::Node>> look(InodeId directory, std::string name);
  // Whether that was not the MDT which has the name. The next one is.
  kj::Promise<bool> isMisled(InodeId directory, int error);

  client::Operation operationOf(const Step& step) const;
  Cache::Name placeOf(uint32_t name) const;
  Session& sessionWith(uint16_t mdt);
  void note(const client::Node& found);
  void noteTime(const client::Node& directory);

  World& world_;
  Books& books_;
  const World::Host self_;
  std::map<uint16_t, std::unique_ptr<Session>> sessions_;
  client::StripedDirectories striped_;
  struct File {
    InodeId inode;
    uint64_t maker = 0;
  } lastFile_;                         // that it has seen
  std::map<InodeId, Time> lastTimes_;  // of directories: when they were changed, as last told
};

}  // namespace trainfs::sim
