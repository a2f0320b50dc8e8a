// The command lines of `tfs key` and `tfs auth`: a verb, its options and its words.
#pragma once

#include <functional>
#include <initializer_list>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "admin/cluster/mounts.h"
#include "tfs/cli/command_line.h"

namespace trainfs::tfs {

// Its methods throw Failure with the status of a wrong command line.
struct KeyArguments {
  const char* command = nullptr;
  std::map<std::string, std::string, std::less<>> options;  // by long name
  std::vector<std::string> words;                           // after the verb

  bool has(std::string_view name) const { return options.contains(name); }
  std::optional<std::string> value(std::string_view name) const;
  // Refuses any other option. `form` names the command in the message.
  void allowOnly(std::initializer_list<std::string_view> names, const std::string& form) const;
  // The first word, which must be a valid name for a key.
  const std::string& keyName() const;
  // The file system that follows the first `skipped` words, or else the only one that is mounted.
  Mount fileSystem(size_t skipped) const;
};

struct KeyVerb {
  std::string_view name;
  void (*run)(const KeyArguments&);  // throws Failure or auth::Error
};

// The long names of the options of a command. --force is also -f, and --output is also -o.
struct KeyOptions {
  std::vector<std::string> flags, withValue;
};

// Returns the exit status.
int runKeyVerb(const Command& command, const KeyOptions& options, std::span<const KeyVerb> verbs,
               int argc, char** argv);

}  // namespace trainfs::tfs
