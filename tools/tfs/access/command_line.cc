#include "tfs/access/command_line.h"

#include <algorithm>
#include <cstdio>

namespace trainfs::tfs {
namespace {

constexpr int kFirstLongOnlyOption = 1024;

}  // namespace

CommandOption::CommandOption(const char* name, char letter, bool& flag)
    : name(name), letter(letter), argument(no_argument), take([&flag](const char* /*value*/) {
        flag = true;
        return std::string();
      }) {}

CommandOption::CommandOption(const char* name, char letter, std::string& text)
    : CommandOption(name, letter, [&text](const char* value) {
        text = value;
        return std::string();
      }) {}

CommandWords readCommandLine(const Command& command, int argc, char** argv,
                             const std::vector<CommandOption>& options, OptionPlace place) {
  std::string letters = place == OptionPlace::kBeforeWords ? "+:h" : ":h";
  std::vector<option> names = {{"help", no_argument, nullptr, kLongHelp}};
  std::vector<int> codes;
  for (const CommandOption& each : options) {
    const int longOnly = kFirstLongOnlyOption + static_cast<int>(codes.size());
    codes.push_back(each.letter != 0 ? each.letter : longOnly);
    if (each.name != nullptr) names.push_back({each.name, each.argument, nullptr, codes.back()});
    // One colon stands for a required argument, and two for an optional one.
    if (each.letter != 0) letters += each.letter + std::string(each.argument, ':');
  }
  names.push_back({});
  OptionReader reader(argc, argv, letters.c_str(), names.data());
  for (int code = reader.next(); code != -1; code = reader.next()) {
    if (code == '?' || code == ':') return {usageError(command.name, reader.complaint(code))};
    const auto found = std::ranges::find(codes, code);
    if (found == codes.end()) {
      std::fputs(command.help, stdout);
      return {0};
    }
    const auto wrong = options[found - codes.begin()].take(optarg);
    if (!wrong.empty()) return {usageError(command.name, wrong)};
  }
  return {std::nullopt, {argv + reader.firstPositional(), argv + argc}};
}

int reportError(const Command& command, const AdminError& error) {
  return error ? failure(command.name, error.message, error.code) : 0;
}

}  // namespace trainfs::tfs
