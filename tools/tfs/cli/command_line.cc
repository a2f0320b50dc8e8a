#include "tfs/cli/command_line.h"

#include <cstdio>
#include <map>
#include <set>
#include <sstream>

#include "tfs/cli/lfs_gaps.h"

namespace trainfs::tfs {
namespace {

// What getopt_long returns for options without a letter.
constexpr int kHelpCode = 256, kFirstRowCode = 257;

// A table in the form that getopt_long needs.
struct GetoptTable {
  GetoptTable(const OptionTable& table, OptionPlace place)
      : letters(place == OptionPlace::kBeforeWords ? "+:h" : ":h") {
    for (int rowCode = kFirstRowCode; const CommandOption& row : table) {
      const int argument = std::min(row.argument, optional_argument);
      for (const char letter : row.letters) {
        // One colon stands for a required argument, and two for an optional one.
        letters += letter + std::string(argument, ':');
        rows.emplace(letter, &row);
      }
      // An abbreviation of several names is not ambiguous if they have the same code.
      const int code = row.letters.empty() ? rowCode++ : row.letters[0];
      rows.emplace(code, &row);
      std::istringstream list(row.names);
      for (std::string name; list >> name;)
        if (const auto [stored, isNew] = names.insert(name); isNew)
          longOptions.push_back({stored->c_str(), argument, nullptr, code});
    }
    longOptions.push_back({});
  }

  std::string letters;  // starts with ':', so that a missing value differs from an unknown option
  std::set<std::string> names;
  std::vector<option> longOptions = {{"help", no_argument, nullptr, kHelpCode}};
  std::map<int, const CommandOption*> rows;  // by code
};

void restartGetopt() {
  opterr = 0;
  optind = 0;  // glibc: also forgets an earlier command line
}

// The value for the option that getopt_long has just returned.
const char* takeOptionValue(const CommandOption& row, int argc, char** argv) {
  if (row.argument == no_argument) return argv[optind - 1];
  if (row.argument != kOptionalNumber || optarg != nullptr) return optarg;
  const std::string next = optind + 1 < argc ? argv[optind] : "";
  const bool isNumber = !next.empty() && next.find_first_not_of("0123456789") == std::string::npos;
  return isNumber ? argv[optind++] : "";
}

// For the ':' or '?' that getopt_long has just returned. `before` was optind at its call.
std::string getoptError(int code, char** argv, int before) {
  std::string word = argv[optind - 1];
  if (code == ':') return "option '" + word + "' needs a value";
  // Of several letters in one word, name the one that is meant. Until the last of them, optind
  // stays on their word, so `word` is the one before it.
  const bool isLong = optind != before && word.starts_with("--");
  if (optopt > 0 && optopt < kHelpCode && !isLong)
    word = std::string("-") + static_cast<char>(optopt);
  return unknownOptionError(argv[0], word);
}

}  // namespace

CommandOption::CommandOption(const char* names, OptionLetters letters, std::function<void()> action)
    : CommandOption(
          names, std::move(letters),
          [action = std::move(action)](const char* /*value*/) { return action(), ""; },
          no_argument) {}

CommandOption::CommandOption(const char* names, OptionLetters letters, bool& flag)
    : CommandOption(names, std::move(letters), [&flag] { flag = true; }) {}

CommandOption::CommandOption(const char* names, OptionLetters letters, std::string& text)
    : CommandOption(names, std::move(letters),
                    [&text](const char* value) { return text = value, ""; }) {}

CommandOption::CommandOption(const char* names, OptionLetters letters,
                             std::vector<std::string>& texts)
    : CommandOption(names, std::move(letters),
                    [&texts](const char* value) { return texts.emplace_back(value), ""; }) {}

CommandOption::Take refusal(std::string why) {
  return [why = std::move(why)](const char* /*value*/) { return why; };
}

std::vector<std::string> ParsedOptions::parse(int argc, char** argv, const OptionTable& table,
                                              OptionPlace place) {
  const GetoptTable known(table, place);
  restartGetopt();
  while (!hasStopped()) {
    const int before = optind;
    const int code =
        getopt_long(argc, argv, known.letters.c_str(), known.longOptions.data(), nullptr);
    if (code == -1) return {argv + optind, argv + argc};
    if (code == '?' || code == ':') {
      error = getoptError(code, argv, before);
      if (optopt == 0) unknownLongOption = argv[optind - 1];
    } else if (known.rows.contains(code)) {
      const CommandOption& row = *known.rows.at(code);
      given.push_back(row.names.substr(0, row.names.find(' ')));
      error = row.take(takeOptionValue(row, argc, argv));
    } else {
      help = true;
    }
  }
  return {};
}

std::optional<int> ParsedOptions::report(const Command& command) const {
  if (help) return std::fputs(command.help, stdout), 0;
  if (!error.empty()) return usageError(command.name, error);
  return std::nullopt;
}

CommandWords readCommandLine(const Command& command, int argc, char** argv,
                             const OptionTable& table, OptionPlace place) {
  ParsedOptions options;
  auto words = options.parse(argc, argv, table, place);
  return {options.report(command), std::move(words)};
}

bool hasOption(int argc, char** argv, const char* name, char letter, const char* otherLetters) {
  const std::string letters = std::string(":") + letter + ":" + otherLetters;
  const std::vector<option> names = {{name, required_argument, nullptr, letter}, {}};
  std::vector<char*> words(argv, argv + argc);  // getopt reorders them
  words.push_back(nullptr);
  restartGetopt();
  for (;;) {
    const int code = getopt_long(argc, words.data(), letters.c_str(), names.data(), nullptr);
    if (code == -1) return false;
    if (code == letter || (code == ':' && optopt == letter)) return true;
  }
}

}  // namespace trainfs::tfs
