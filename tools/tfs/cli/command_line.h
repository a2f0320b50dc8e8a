// Reads the command line of a command from a table of its options. For the main thread only.
//
// It uses getopt_long(3), as lfs does: only so do `-E` options in order, attached optional
// arguments (`-I2`, `--ost=0`) and abbreviated long options mean the same to both.
#pragma once

#include <getopt.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tfs/cli/command.h"

namespace trainfs::tfs {

// As optional_argument, but a number may also be the next word, unless that is the last: `-N 3`.
inline constexpr int kOptionalNumber = optional_argument + 1;

// The short forms of an option: 'c', several as in "cT", or 0 for none.
struct OptionLetters {
  OptionLetters(int letter) : all(letter != 0 ? 1 : 0, static_cast<char>(letter)) {}
  OptionLetters(const char* letters) : all(letters) {}
  std::string all;
};

// `names` has the long forms with spaces between them, or is empty. If two rows of a table have the
// same name or letter, the first one counts.
struct CommandOption {
  // Returns what is wrong, or an empty string. `value` is null if an optional argument is missing.
  // For a long option with no_argument, it is the option as it was typed.
  using Take = std::function<std::string(const char* value)>;

  CommandOption(const char* names, OptionLetters letters, Take take,
                int argument = required_argument)
      : names(names), letters(std::move(letters.all)), argument(argument), take(std::move(take)) {}
  CommandOption(const char* names, OptionLetters letters, std::function<void()> action);
  CommandOption(const char* names, OptionLetters letters, bool& flag);
  CommandOption(const char* names, OptionLetters letters, std::string& text);
  CommandOption(const char* names, OptionLetters letters, std::vector<std::string>& texts);

  std::string names, letters;
  int argument;  // no_argument, required_argument, optional_argument or kOptionalNumber
  Take take;
};
using OptionTable = std::vector<CommandOption>;

// For an option that is always an error.
CommandOption::Take refusal(std::string why);

enum class OptionPlace { kAnywhere, kBeforeWords };

// The base of the requests of commands whose parsers print nothing.
struct ParsedOptions {
  // Stops at --help or the first error. Adds --help, and -h unless the table has that letter.
  // Returns the arguments that are not options.
  std::vector<std::string> parse(int argc, char** argv, const OptionTable& table,
                                 OptionPlace place = OptionPlace::kAnywhere);
  bool hasStopped() const { return help || !error.empty(); }
  bool has(const char* name) const { return std::ranges::find(given, name) != given.end(); }
  // Prints the help or the error, if there is one, and then returns the exit status.
  std::optional<int> report(const Command& command) const;

  std::string error;  // not empty: the command line is wrong, and how
  bool help = false;
  std::vector<std::string> given;  // the first long form of each option that occurred
  std::string unknownLongOption;   // as typed, if that is the error
};

struct CommandWords {
  std::optional<int> exitStatus;   // set if the help or an error has been printed
  std::vector<std::string> words;  // the arguments that are not options
};

// ParsedOptions::parse() and report() in one.
CommandWords readCommandLine(const Command& command, int argc, char** argv,
                             const OptionTable& table, OptionPlace place = OptionPlace::kAnywhere);

// Looks for one option that takes a value, and skips all errors. `otherLetters` lists the other
// options that take a value, in the syntax of getopt(3).
bool hasOption(int argc, char** argv, const char* name, char letter, const char* otherLetters);

}  // namespace trainfs::tfs
