// `tfs key` and `tfs auth`, and the parts that their files share. The functions throw Failure or
// auth::Error.
#pragma once

#include <string>

#include "auth/key_info.h"
#include "tfs/cli/command.h"

namespace trainfs::tfs {

class KeyClient;
struct KeyArguments;

extern const Command kKey, kAuth;

void createKey(const KeyArguments& arguments);
void rotateKey(const KeyArguments& arguments);
void rotateAuthority(const KeyArguments& arguments);

// Whether anything has that path, even a dangling symbolic link.
bool pathExists(const std::string& path);
// A key must not be issued unless its file can be written.
void requireWritable(const std::string& path);
// Has the key signed, and writes it to a new file. Returns the key as it was issued.
auth::KeyInfo issueKey(const KeyClient& client, const auth::KeyInfo& key, const std::string& path);

}  // namespace trainfs::tfs
