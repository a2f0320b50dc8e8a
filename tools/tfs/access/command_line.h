// Reads the command line of a command from a table of its options, with getopt_long(3).
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admin/cluster/admin_error.h"
#include "tfs/cli/command.h"

namespace trainfs::tfs {

// `name` is null if the option has no long form, and `letter` is 0 if it has no short form.
struct CommandOption {
  // Returns what is wrong, or an empty string. `value` is null if the option has none.
  using Take = std::function<std::string(const char* value)>;

  CommandOption(const char* name, char letter, Take take, int argument = required_argument)
      : name(name), letter(letter), argument(argument), take(std::move(take)) {}
  CommandOption(const char* name, char letter, bool& flag);
  CommandOption(const char* name, char letter, std::string& text);

  const char* name;
  char letter;
  int argument;  // no_argument, required_argument or optional_argument
  Take take;
};

struct CommandWords {
  std::optional<int> exitStatus;   // set if the help or an error has been printed
  std::vector<std::string> words;  // the arguments that are not options
};

enum class OptionPlace { kAnywhere, kBeforeWords };

// Adds --help, and -h unless the table has that letter.
CommandWords readCommandLine(const Command& command, int argc, char** argv,
                             const std::vector<CommandOption>& options,
                             OptionPlace place = OptionPlace::kAnywhere);

// Prints the error, if it is one, and returns its code.
int reportError(const Command& command, const AdminError& error);

}  // namespace trainfs::tfs
