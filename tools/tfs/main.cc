// tfs: the admin tool of trainfs, for hands and scripts that know lfs.
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <optional>
#include <string_view>
#include <vector>

#include "admin/cluster/key_choice.h"
#include "admin/output/plain_text.h"
#include "base/version.h"
#include "tfs/activity/activity_commands.h"
#include "tfs/backup/backup_commands.h"
#include "tfs/bench/bench.h"
#include "tfs/cli/command.h"
#include "tfs/cli/lfs_gaps.h"
#include "tfs/doctor/doctor.h"
#include "tfs/keys/key_commands.h"
#include "tfs/snapshot/snapshot_commands.h"
#include "tfs/trash/trash.h"
#include "trainfs/base/logging.h"

using namespace trainfs::tfs;

namespace {

struct CommandGroup {
  const char* heading;
  std::vector<const Command*> commands;
};

const CommandGroup kGroups[] = {
    {"Layouts of files and directories",
     {&kSetstripe, &kGetstripe, &kMkdir, &kSetdirstripe, &kGetdirstripe, &kMigrate, &kMirror}},
    {"Finding and identifying files",
     {&kFind, &kLocate, &kPath2fid, &kFid2path, &kDataVersion, &kGetname}},
    {"Datasets and caches", {&kPack, &kUnpack, &kIndex, &kWarmup, &kLadvise, &kCache}},
    {"S3 buckets", {&kBucket, &kHsmState, &kHsmRestore, &kHsmRelease, &kHsmArchive}},
    {"Snapshots, trash and backups",
     {&kClone, &kSnapshot, &kRemove, &kTrashCommand, &kBackup, &kRecover}},
    {"Space, quotas and limits", {&kDf, &kDu, &kQuota, &kSetquota, &kProject, &kQos}},
    {"Health and performance",
     {&kHealth, &kDoctor, &kBench, &kCheck, &kTop, &kProfile, &kStats, &kFeatures}},
    {"Servers and configuration",
     {&kOsts, &kOst, &kMdts, &kMds, &kGetParam, &kSetParam, &kUpgrade}},
    {"Placement of data", {&kPool, &kRebalance, &kTier, &kHeatGet}},
    {"Checking and repairing", {&kFsck, &kScrub, &kChain}},
    {"Clients and keys", {&kClient, &kClients, &kKey, &kAuth}},
    {"Changelog", {&kChangelog, &kChangelogRegister, &kChangelogDeregister, &kChangelogClear}}};

const Command* find(const char* name) {
  if (std::strncmp(name, "pool_", 5) == 0) return &kPool;  // as lfs and lctl have them
  if (std::strcmp(name, "mv") == 0) return &kMigrate;       // the older name in lfs
  for (const CommandGroup& group : kGroups)
    for (const Command* command : group.commands)
      if (std::strcmp(command->name, name) == 0) return command;
  return nullptr;
}

void printHelp(FILE* out) {
  std::fputs(
      "Usage: tfs COMMAND [OPTION]... [ARGUMENT]...\nManages a trainfs file system. Commands, "
      "options and output follow Lustre's lfs.\n",
      out);
  // The completion scripts take each line that starts with two spaces and a word for a command.
  for (const CommandGroup& group : kGroups) {
    std::fprintf(out, "\n%s:\n", group.heading);
    for (const Command* command : group.commands)
      std::fprintf(out, "  %-21s %s\n", command->name, command->summary);
  }
  std::fputs(
      "\n"
      "Help:\n"
      "  help                  show the help for a command: tfs help setstripe\n"
      "\n"
      "Every command takes --key FILE, the key for a file system that has keys (also "
      "$TRAINFS_KEY).\n"
      "\n"
      "First steps:\n"
      "  tfs df -h                            show used and free space\n"
      "  tfs setstripe -c 4 DIRECTORY         stripe new files over 4 OSTs\n"
      "  tfs getstripe FILE                   show which OSTs store a file\n"
      "  tfs find DIRECTORY -size +1G -ost 3  find large files with data on OST 3\n"
      "  tfs quota -h DIRECTORY               show your usage and limits\n"
      "  tfs health                           check that all is well\n"
      "  tfs top                              watch the I/O of each job\n"
      "  tfs doctor                           find out why it is slow\n"
      "See also: tfs COMMAND --help, man tfs\n",
      out);
}

// False if lfs has no such command either.
bool explainsLfsCommand(const char* name) {
  const std::string why = whyNoLfsCommand(name);
  if (!why.empty()) failure(name, "not supported: " + why, kExitUsage);
  return !why.empty();
}

int help(const char* name) {
  if (name == nullptr) return printHelp(stdout), 0;
  const Command* command = find(name);
  if (command == nullptr) {
    if (explainsLfsCommand(name)) return kExitUsage;
    std::fprintf(stderr, "tfs help: unknown command '%s'\n", printable(name).c_str());
    return kExitUsage;
  }
  return std::fputs(command->help, stdout), 0;
}

// Removes --key FILE and --key=FILE from the command line. Returns the last FILE.
std::optional<std::string> takeKeyOption(std::vector<char*>& words) {
  std::optional<std::string> file;
  for (size_t i = 1; i < words.size() && std::string_view(words[i]) != "--";) {
    const std::string_view word = words[i];
    // As in `tfs find . -name --key`.
    const bool isOperand = i > 2 && std::string_view(words[1]) == "find" && words[i - 1][0] == '-';
    if (isOperand || (word != "--key" && !word.starts_with("--key="))) {
      ++i;
      continue;
    }
    words.erase(words.begin() + i);
    file = word == "--key" ? "" : word.substr(word.find('=') + 1);
    if (word != "--key" || i == words.size()) continue;
    file = words[i];
    words.erase(words.begin() + i);
  }
  return file;
}

int run(std::vector<char*> words) {
  if (const auto file = takeKeyOption(words)) {
    const auto wrong = file->empty() ? "the name of the key file is missing" : useKeyFile(*file);
    if (!wrong.empty()) {
      std::fprintf(stderr, "tfs: --key: %s\n", printable(wrong).c_str());
      return kExitUsage;
    }
  }
  const int argc = static_cast<int>(words.size());
  words.push_back(nullptr);
  char** argv = words.data();
  const char* name = argc > 1 ? argv[1] : "";
  if (std::strcmp(name, "help") == 0) return help(argc > 2 ? argv[2] : nullptr);
  if (std::strcmp(name, "--help") == 0 || std::strcmp(name, "-h") == 0) return help(nullptr);
  if (std::strcmp(name, "--version") == 0)
    return std::puts(trainfs::versionLine("tfs (trainfs) " TRAINFS_VERSION).c_str()), 0;
  if (name[0] == '\0') return printHelp(stderr), kExitUsage;
  const Command* command = find(name);
  if (command == nullptr) {
    if (explainsLfsCommand(name)) return kExitUsage;
    std::fprintf(stderr, "tfs: unknown command '%s'\nTry 'tfs --help'.\n", printable(name).c_str());
    return kExitUsage;
  }
  return command->run(argc - 1, argv + 1);
}

}  // namespace

int main(int argc, char** argv) {
  trainfs::startLogging("tfs", "warning");
  escapeTerminalOutput();
  setvbuf(stdout, nullptr, _IOLBF, 0);
  int result = run({argv, argv + argc});
  // A list that ends at a full disk must not be taken for all of it.
  bool written = std::fflush(stdout) == 0 && !std::ferror(stdout);
  if (written) return result;
  std::fputs("tfs: write error: the output is incomplete\n", stderr);
  return result != 0 ? result : EIO;
}
