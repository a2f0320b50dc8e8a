// The parts of an MDT's leader that the services for relocation work with. They outlive these
// services, and belong to the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

namespace trainfs::mds {

class Choices;
class ChainService;
class ConfigService;
class Glimpse;
class LeaseService;
class MdtTable;
class OstTable;
class OwnCommands;
class Participant;
class Readers;
class Reaper;
class SessionTable;
class Store;
struct ServerOptions;

struct PolicyParts {
  Store& store;
  OwnCommands& commands;
  Choices& choices;
  OstTable& osts;
  ConfigService& config;
  ChainService& chains;
  MdtTable& mdts;
  SessionTable& sessions;
  LeaseService& leases;
  Glimpse& glimpse;
  Reaper& reaper;
  Participant& participant;
  kj::Timer& timer;
  const ServerOptions& options;
  kj::TaskSet& tasks;  // destroyed first; a task that fails stops the MDS
  Readers& readers;
};

}  // namespace trainfs::mds
