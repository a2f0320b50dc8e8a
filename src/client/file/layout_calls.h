// The MDS calls about the layouts and the writers of files; mds.capnp describes them. Any thread.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "client/mds/mds_client.h"

namespace trainfs::client {

struct MoveId {
  InodeId inode;
  uint64_t token = 0;
};

struct MoveStart {
  MoveId id;
  Layout target;
  std::string node, rack;
  uint32_t ifGeneration = 0;
  bool dryRun = false;
  bool unshare = false, sameChains = false, byAdministrator = false;
  ParityCode encodeAs = {};
  bool withClones = false;  // as in the MoveScope of the commit
};

struct MoveState {
  int error = 0;  // with an error, only `message` is set
  std::string message = {};
  Node source = {};
  Layout target = {};
  bool written = false;
  uint64_t pause = 0;
  bool clonable = false;
};

struct MoveScope {
  bool withClones = false, byAdministrator = false;
};

enum class MoveWriters : uint8_t { kContinue, kPause, kBlock };
using StripeList = std::vector<std::pair<uint8_t, uint32_t>>;  // (component, stripe)

void beginMove(MdsClient& mds, MoveStart start, Answer<MoveState> answer);
void continueMove(MdsClient& mds, MoveId id, MoveWriters writers, Answer<MoveState> answer);
void commitMove(MdsClient& mds, MoveId id, const MoveState& state, StripeList exists,
                MoveScope scope, Answer<Done> answer);
void endMove(MdsClient& mds, MoveId id, Answer<Done> answer);

void currentLayout(MdsClient& mds, InodeId inode, Answer<Node> answer, bool unshare = false);

struct FileClone {
  InodeId source, target;
  uint64_t settings = 0;
  Identity caller;
  bool seal = false;
};
void cloneFile(MdsClient& mds, FileClone clone, Answer<Node> answer);
// `object` is one of the component that is to be extended.
void extendLayout(MdsClient& mds, ObjectId object, uint64_t endBytes, std::vector<ChainId> full,
                  Answer<Done> answer);

void announceBufferedWrites(MdsClient& mds, uint16_t mdt, Answer<Done> answer);

}  // namespace trainfs::client
