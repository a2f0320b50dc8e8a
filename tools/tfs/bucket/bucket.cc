// tfs bucket: the command line.
#include <algorithm>
#include <string_view>

#include "tfs/bucket/bucket_commands.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/input_text.h"

namespace trainfs::tfs {
namespace {

struct BucketVerb {
  std::string_view name, options;  // besides --json
  size_t wordsMin, wordsMax;
  const char* expected;
};

constexpr const char* kExpectedLink = "a linked directory, or NAME [PATH|SOURCE]";
constexpr const char* kExpectedTrees = "at least one file or directory";
constexpr BucketVerb kBucketVerbs[] = {{"link", "merge force quiet", 2, 2, "DIR and NAME"},
                                       {"refresh", "force quiet", 1, 2, kExpectedLink},
                                       {"status", "scan dirty", 0, 2, "[NAME] [PATH|SOURCE]"},
                                       {"unlink", "load drop force quiet", 1, 2, kExpectedLink},
                                       {"load", "force quiet verbose", 1, SIZE_MAX, kExpectedTrees},
                                       {"release", "quiet verbose", 1, SIZE_MAX, kExpectedTrees},
                                       {"export", "quiet verbose", 1, SIZE_MAX, kExpectedTrees}};

// Returns what is wrong, or an empty string.
std::string checkBucketCommand(const BucketVerb& verb, const BucketWords& words,
                               const ParsedOptions& parsed) {
  for (const std::string& option : parsed.given)
    if (option != "json" && !hasWord(verb.options, option))
      return "--" + option + " is not for " + std::string(verb.name);
  if (parsed.has("load") && parsed.has("drop")) return "--load and --drop exclude each other";
  if (parsed.has("scan") && parsed.has("dirty")) return "--scan and --dirty exclude each other";
  if (verb.name == "unlink" && parsed.has("force") && !parsed.has("load") && !parsed.has("drop"))
    return "--force needs --load or --drop";
  if (words.size() < verb.wordsMin || words.size() > verb.wordsMax ||
      std::ranges::any_of(words, &std::string::empty))
    return std::string("expected ") + verb.expected;
  if (words.size() != 2 || verb.wordsMax != 2) return {};
  const std::string& name = words[verb.name == "link" ? 1 : 0];
  if (name.find('/') == std::string::npos) return {};
  return "'" + name +
         "' is not the name of a bucket; give the NAME of a table [bucket.NAME] in the agent's "
         "configuration";
}

int runBucketVerb(std::string_view verb, const BucketWords& words, const BucketOptions& options) {
  using rpc::bucket::TaskKind;
  if (verb == "link") return linkBucket(words[0], words[1], options);
  if (verb == "load") return transferTrees(TaskKind::RESTORE, words, options);
  if (verb == "release") return transferTrees(TaskKind::RELEASE, words, options);
  if (verb == "export") return transferTrees(TaskKind::EXPORT, words, options);
  return withChosenBucket(words, [&](const BucketChoice& choice) {
    if (verb == "refresh") return refreshBucket(choice, options);
    return verb == "status" ? showBuckets(choice, options) : unlinkBucket(choice, options);
  });
}

int runBucket(int argc, char** argv) {
  BucketOptions options;
  const OptionTable table = {{"merge", 0, options.merges},      {"scan", 0, options.scans},
                             {"dirty", 0, options.listsDirty},  {"load", 0, options.loads},
                             {"drop", 0, options.drops},        {"force", 'f', options.forces},
                             {"verbose", 'v', options.verbose}, {"quiet", 'q', options.quiet},
                             {"json", 0, options.json}};
  ParsedOptions parsed;
  BucketWords words = parsed.parse(argc, argv, table);
  if (const auto exitStatus = parsed.report(kBucket)) return *exitStatus;
  const auto* verb =
      std::ranges::find(kBucketVerbs, words.empty() ? "" : words[0], &BucketVerb::name);
  if (verb == std::end(kBucketVerbs))
    return usageError(
        kBucketCommand,
        "expected a subcommand: link, refresh, status, unlink, load, release or export");
  words.erase(words.begin());
  if (const auto wrong = checkBucketCommand(*verb, words, parsed); !wrong.empty())
    return usageError(kBucketCommand, wrong);
  return reportingFailures(kBucketCommand,
                           [&] { return runBucketVerb(verb->name, words, options); });
}

constexpr const char* kBucketHelp = R"(Usage: tfs bucket link [--merge] [--force] DIR NAME
       tfs bucket refresh [--force] DIR | NAME [PATH|SOURCE]
       tfs bucket status [--scan | --dirty] [NAME] [PATH|SOURCE]
       tfs bucket unlink [--load | --drop] [--force] DIR | NAME [PATH|SOURCE]
       tfs bucket load [--force] PATH...
       tfs bucket release PATH...
       tfs bucket export PATH...
Shows an S3 bucket as a directory. Its names appear at once, and the first read of a file downloads
the data. A file whose data is only in the bucket is called released. NAME is a bucket in the
configuration of trainfs-bucket-agent, which must be running.

  link        create DIR if it is missing, link it to the bucket, and refresh it
  refresh     list the bucket again: add, replace and remove files, but keep those changed here
  status      show the links, agents, tasks and problems
  unlink      end the link; the files that have their data here stay
  load        download the released files below each PATH
  release     free the space of the unchanged files below each PATH
  export      upload the new and changed files below each PATH

The first four need root or an admin key, but no mount: DIR can be HOST[,HOST...]:/FSNAME/PATH, and
SOURCE is HOST[,HOST...]:/FSNAME. After an interruption, run a command again to continue.

      --merge            link: accept a directory that has other files
      --scan             status: also count the files on all MDTs, which can take long
      --dirty            status: only list the files with changes that are not in the bucket
      --load             unlink: first download all released files, also those in snapshots
      --drop             unlink: remove the released files in DIR, but not those in snapshots
  -f, --force            refresh: go on even if that removes over half of the files;
                         link: the same, and accept a url or endpoint that has other objects;
                         load, unlink --load: start even if the data exceeds the free space;
                         unlink --drop: also remove released files outside DIR
  -v, --verbose          load, release, export: print the path of each file that is done
  -q, --quiet            print neither the progress nor the result
      --json             print JSON

Examples:
  tfs bucket link /mnt/trainfs/corpus corpus
  tfs bucket load /mnt/trainfs/corpus/train
  tfs bucket export /mnt/trainfs/corpus/results
)";

}  // namespace

const Command kBucket = {kBucketCommand, "link directories to S3 buckets; load and export files",
                         kBucketHelp, runBucket};

}  // namespace trainfs::tfs
