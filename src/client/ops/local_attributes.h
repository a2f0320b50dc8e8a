// Changes of modes, owners and times that the client carries out itself under write-behind, in a
// directory that it holds. The rules for all operations are in call_context.h.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

#include "client/ops/call_context.h"

namespace trainfs::client::ops {

// Runs either `answer`, or `otherwise` if the change needs the MDS.
void setAttributesLocally(const CallPtr& call, const InodePtr& inode, const SetAttrOp& op,
                          Answer<Inodes::Taken> answer, std::function<void()> otherwise);

// The permission bits of an ACL (acl(5)) that has only the three required entries.
std::optional<uint32_t> modeOfMinimalAcl(std::string_view acl);
// The chmod that has the same effect on an inode without an ACL as setting this access ACL, if
// there is one. `cp -a` sets modes that way.
std::optional<SetAttrOp> chmodFor(Inode& inode, std::string_view acl);

// True if the inode is a held directory that has no default ACL, and the caller could remove one.
bool hasNoDefaultAclToRemove(const CallPtr& call, Inode& inode);

}  // namespace trainfs::client::ops
