// Which part each MDT has in a change of names, from what they say that there is. The rules are
// those of the operations (op_create.cc, op_link.cc, op_rename.cc ...), which one MDT applies by
// itself. Pure, but for a snapshot that quotas are looked up in.
#pragma once

#include <map>
#include <optional>

#include "mds/state/store/store.h"
#include "mds/state/txn/peer_mdt.h"

namespace trainfs::mds {

struct JointPlan {
  std::map<uint16_t, Parts> parts;  // by MDT
  InodeId inode, replaced;          // see DecideOp
  bool lastLink = false;
  bool runs = false;
  // Directories that change their parent, and the new ones: those must not be below them.
  std::vector<std::pair<InodeId, InodeId>> moves;
  Parts& of(InodeId inode) { return parts[inode.birthMdt()]; }

  struct Removed {
    InodeId directory;
    std::string name;
    Attributes victim;
  };
  std::optional<Removed> removed = {};  // the name that goes, or is replaced
};

// Adds the parts of the trash, if the command has it keep what the plan removes.
void addKeeping(JointPlan& plan, const Command& command);

uint8_t typeOf(const InodeRecord& record);  // DT_*
// That name leads to the inode afterwards, or is not there; see SeenName.
EntryPart entryPart(const SeenName& seen, const std::string& name, const InodeRecord* after);

// A directory that another MDT is to have, under the number that that one has chosen.
Result<JointPlan> planCreate(const CreateOp& op, const Command& command, const View& view,
                             const SeenName& parent, InodeId newInode);
Result<JointPlan> planLink(const LinkOp& op, const SeenName& to, const SeenInode& file);
Result<JointPlan> planRemoval(const std::string& name, bool ofDirectory, const SeenName& from,
                              const SeenInode& victim, bool ownsSnapshots = false);
// `replaced`: what the new name leads to, if it is there. The whiteout is made here.
Result<JointPlan> planRename(const RenameOp& op, const Command& command, const View& view,
                             const SeenName& from, const SeenName& to, const SeenInode& moved,
                             const std::optional<SeenInode>& replaced);

// The attributes of a directory of which other MDTs have names.
JointPlan planAttributes(const InodeRecord& directory);
// Some names of a directory, all that there are between two hashes, move to another MDT.
JointPlan planNamesToMove(const SeenInode& directory, const striping::NamesToMove& move,
                          SeenNames names);

}  // namespace trainfs::mds
