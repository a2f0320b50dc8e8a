#include "tfs/keys/key_options.h"

#include <algorithm>
#include <cerrno>

#include "admin/services/key_client.h"
#include "tfs/access/sources.h"

namespace trainfs::tfs {
namespace {

const KeyVerb& findVerb(std::span<const KeyVerb> verbs, const std::vector<std::string>& words) {
  std::string names;
  for (const KeyVerb& verb : verbs) {
    if (!words.empty() && verb.name == words[0]) return verb;
    names += (names.empty() ? "" : ", ") + std::string(verb.name);
  }
  throw Failure(kExitUsage,
                (words.empty() ? "the command is missing" : "unknown command '" + words[0] + "'") +
                    "; the commands are " + names);
}

}  // namespace

std::optional<std::string> KeyArguments::value(std::string_view name) const {
  const auto found = options.find(name);
  return found != options.end() ? std::optional(found->second) : std::nullopt;
}

void KeyArguments::allowOnly(std::initializer_list<std::string_view> names,
                             const std::string& form) const {
  const auto other = std::ranges::find_if(options, [&](const auto& entry) {
    return std::ranges::find(names, entry.first) == names.end();
  });
  if (other != options.end())
    throw Failure(kExitUsage, "--" + other->first + " does not apply to '" + form + "'");
}

const std::string& KeyArguments::keyName() const {
  if (words.empty()) throw Failure(kExitUsage, "the name of the key is missing");
  if (auto wrong = auth::checkKeyName(words[0]); !wrong.empty())
    throw Failure(kExitUsage, "'" + words[0] + "': " + wrong);
  return words[0];
}

Mount KeyArguments::fileSystem(size_t skipped) const {
  if (words.size() > skipped + 1)
    throw Failure(kExitUsage, "unexpected argument '" + words[skipped + 1] + "'");
  Mount chosen;
  const int code = withOneSource(command, {words.begin() + skipped, words.end()},
                                 [&](const Mount& mount) { return chosen = mount, 0; });
  if (code == ENODEV) throw Failure(code, "name the file system as HOST:/FSNAME");
  if (code != 0) throw Failure(code, "");
  return chosen;
}

int runKeyVerb(const Command& command, const KeyOptions& options, std::span<const KeyVerb> verbs,
               int argc, char** argv) {
  KeyArguments arguments{.command = command.name};
  OptionTable table;
  for (const std::string& name : options.flags)
    table.emplace_back(name.c_str(), name == "force" ? 'f' : 0,
                       [&arguments, name] { arguments.options.emplace(name, ""); });
  for (const std::string& name : options.withValue) {
    const auto take = [&arguments, name](const char* value) {
      // The second --path or --uid would silently replace the first.
      return arguments.options.emplace(name, value).second ? "" : "--" + name + " is given twice";
    };
    table.emplace_back(name.c_str(), name == "output" ? 'o' : 0, take);
  }
  auto [exitStatus, words] = readCommandLine(command, argc, argv, table);
  if (exitStatus) return *exitStatus;
  arguments.words = std::move(words);
  try {
    const KeyVerb& verb = findVerb(verbs, arguments.words);
    arguments.words.erase(arguments.words.begin());
    verb.run(arguments);
    return 0;
  } catch (const Failure& error) {
    if (*error.what() == '\0') return error.code;  // it has been reported
    if (error.code == kExitUsage) return usageError(command.name, error.what());
    return failure(command.name, error.what(), error.code);
  } catch (const auth::Error& error) {
    return failure(command.name, error.what(), EINVAL);
  }
}

}  // namespace trainfs::tfs
