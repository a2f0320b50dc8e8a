// mkfs.trainfs: formats a directory or a block device as a target.
// man/mkfs.trainfs.8.
//
// Every state between two system calls is told apart from foreign data: first a draft of the target
// file says that the directory is ours, then come the data's places, last the draft becomes the
// target file. --reformat goes the same way back.
#include <fcntl.h>
#include <kj/exception.h>
#include <linux/falloc.h>
#include <linux/magic.h>
#include <spdlog/fmt/fmt.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <stdexcept>

#include "auth/key_file.h"
#include "base/map_size.h"
#include "base/server_list.h"
#include "device_format.h"
#include "key_files.h"
#include "lustre_flags.h"
#include "mds/server/keys/offline_keys.h"
#include "mds/state/model/keys.h"
#include "mds/state/ops/state_machine.h"
#include "mds/state/settings/cluster_config.h"
#include "mds/state/store/lmdb_store.h"
#include "striping/placement.h"
#include "trainfs/base/config.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/values.h"
#include "trainfs/process/target.h"

namespace trainfs {

namespace {

namespace fs = std::filesystem;

constexpr int kExitFailure = 1;

struct Request {
  Target target;
  std::string directory;
  bool replica = false;  // of an MDT that there is: the others fill it
  bool replace = false;  // an OST that takes over the index of another
  bool createsFileSystem = false;
  FeatureLevel featureLevel = 0;
  bool progressive = false;  // the root directory gets a default layout
  bool writeBehind = false, queuedRenames = false;
  std::string trash, trashMinAge;  // as typed
  bool auth = false;
  std::string keyDirectory;
  std::string rescueKey;  // the file to write; nothing is formatted
  bool reformat = false;
  bool allowNoise = false;
  bool dryRun = false;
  std::optional<BlockDevice> device;  // if `directory` names one
  std::string backingType, mkfsOptions;
  bool quiet = false, verbose = false;
};

// Ends in one line on stderr, with the directory in front.
struct Failure : std::runtime_error {
  using std::runtime_error::runtime_error;
};

[[noreturn]] void failErrno(const std::string& path, int error = errno) {
  throw Failure(path + ": " + std::strerror(error));
}

// ---- The command line ----

[[noreturn]] void usage(const std::string& what) {
  std::fprintf(stderr, "mkfs.trainfs: %s (see mkfs.trainfs --help)\n", what.c_str());
  std::exit(kExitUsage);
}

std::string randomUuid() {
  uint8_t bytes[16];
  if (getrandom(bytes, sizeof bytes, 0) != sizeof bytes) {
    std::perror("mkfs.trainfs: getrandom");
    std::exit(kExitFailure);
  }
  bytes[6] = (bytes[6] & 0x0f) | 0x40;  // RFC 4122: version 4, random
  bytes[8] = (bytes[8] & 0x3f) | 0x80;
  std::string text;
  for (size_t i = 0; i < sizeof bytes; ++i) {
    text += fmt::format("{:02x}", bytes[i]);
    if (i == 3 || i == 5 || i == 7 || i == 9) text += '-';
  }
  return text;
}

std::string checkMgsNodes(const std::string& list) {
  std::vector<std::string> nodes;
  if (auto wrong = expandServerList(list, nodes); !wrong.empty())
    return "must be HOST[:PORT][,...] or HOST@tcp[:...]; " + wrong;
  for (auto& node : nodes)
    if (auto wrong = checkMgsNode(node); !wrong.empty()) return wrong;
  return "";
}

std::string checkDefaultLayout(const std::string& name) {
  if (name == "plain" || name == "progressive") return "";
  return "must be plain or progressive; for another layout, run 'tfs setstripe' on the mounted "
         "root directory";
}

std::string checkNotEmpty(const std::string& path) {
  return path.empty() ? "must not be empty" : "";
}

void checkAuth(Request& request) {
  if (!request.auth && !request.keyDirectory.empty()) usage("--key-dir requires --auth");
  if (!request.auth) return;
  if (!request.createsFileSystem)
    usage(
        "--auth applies only to the first MDT; the servers of other targets need the server key "
        "that it creates");
  if (request.featureLevel < kLevelKeys)
    usage("--auth requires feature level " + std::to_string(kLevelKeys) + "; omit --feature-level");
  if (request.keyDirectory.empty()) request.keyDirectory = auth::keyDirectory();
}

void checkWriteBehind(Request& request) {
  request.writeBehind |= request.queuedRenames;
  if (!request.writeBehind) return;
  const std::string option = request.queuedRenames ? "--queued-renames" : "--write-behind";
  const FeatureLevel level = request.queuedRenames ? kLevelSmallFiles : kLevelWriteBehind;
  if (!request.createsFileSystem)
    usage(option + " applies only to the first MDT; other targets follow the file system");
  if (request.featureLevel < level)
    usage(option + " requires feature level " + std::to_string(level) + "; omit --feature-level");
}

// Nothing: the text is empty or wrong.
std::optional<uint64_t> secondsOf(const ParameterKind& kind, const std::string& text) {
  if (parseBoolean(text) == false) return 0;
  return ValueRange{kind.least, kind.most, ValueUnit::kSeconds}.parse(text);
}

auto checkSecondsOf(const ParameterKind& kind) {
  return [kind](const std::string& text) -> std::string {
    if (secondsOf(kind, text)) return "";
    return "must be off or a duration of at most " + std::to_string(kind.most / 3600) + "h";
  };
}

void checkTrash(const Request& request) {
  if (request.trash.empty() && request.trashMinAge.empty()) return;
  const std::string option = request.trash.empty() ? "--trash-min-age" : "--trash";
  if (!request.createsFileSystem)
    usage(option + " applies only to the first MDT; other targets follow the file system");
  if (request.featureLevel < kLevelTrash)
    usage(option + " requires feature level " + std::to_string(kLevelTrash) +
          "; omit --feature-level");
}

Request parse(int argc, char** argv) {
  bool mdt = false, ost = false;
  std::optional<uint32_t> index, featureLevel;
  std::vector<std::string> mgsNodes, directories;
  std::string defaultLayout;
  Request request;
  ProgramOptions options("mkfs.trainfs",
                         "Formats a directory or a block device as a trainfs target.");
  options.add("fsname", request.target.fsname, "file system name, 1 to 8 characters", checkFsname);
  options.add("mdt", mdt, "format a metadata target");
  options.add("ost", ost, "format an object storage target");
  options.add("mgs", request.target.mgs,
              "with --mdt: also store the cluster map (MGS) on this target");
  options.add("replica", request.replica,
              "with --mdt: format an empty replica of an existing MDT, for 'tfs mds add'");
  options.add("replace", request.replace,
              "with --ost: take over the index of an OST whose disk is lost");
  options.add("index", index, "target index (default for an MDT: 0)", 0, UINT16_MAX);
  options.add("mgsnode,--mgsnid", mgsNodes,
              "address of the MGS, HOST[:PORT][,...] or HOST@tcp[:...]; may be repeated",
              checkMgsNodes);
  options.add("feature-level", featureLevel,
              "with --mdt --mgs: feature level of the new file system (default: the highest)", 0,
              kFeatureLevelMax);
  options.add("default-layout", defaultLayout,
              "with --mdt --mgs: progressive (default; more stripes beyond 1 GiB) or plain (one "
              "stripe)",
              checkDefaultLayout);
  options.add("write-behind", request.writeBehind,
              "with --mdt --mgs: let writes and directory operations return before the servers "
              "reply");
  options.add("queued-renames", request.queuedRenames,
              "as --write-behind, and also for renames and hard links of files");
  options.add("trash", request.trash,
              "with --mdt --mgs: keep what was removed for this long, such as 24h (default: off)",
              checkSecondsOf(kTrash));
  options.add("trash-min-age", request.trashMinAge,
              "with --mdt --mgs: keep only files that have existed this long (default: 1m)",
              checkSecondsOf(kTrashMinAge));
  options.add("auth", request.auth,
              "with --mdt --mgs: require keys, and write an admin, a server and a client key");
  options.add("key-dir", request.keyDirectory,
              "with --auth: directory for the key files (default: /etc/trainfs)", checkNotEmpty);
  options.add("rescue-key", request.rescueKey,
              "format nothing; sign a one-hour admin key from MDT0's directory, into this file",
              checkNotEmpty);
  options.add("reformat", request.reformat,
              "destroy an existing trainfs target, or all data on a block device");
  options.add("allow-noise", request.allowNoise,
              "format a block device that reads as noise, such as a new LUKS mapping");
  options.add("backfstype", request.backingType,
              "on a block device: the local file system, xfs (default) or ext4", checkBackingType);
  options.add("mkfsoptions", request.mkfsOptions,
              "on a block device: further options for mkfs.xfs or mkfs.ext4", checkMkfsOptions);
  options.add("verbose,-v", request.verbose, "also print the output of mkfs.xfs or mkfs.ext4");
  options.add("quiet,-q", request.quiet, "print only errors and warnings");
  options.add("dry-run,-n,--dryrun", request.dryRun,
              "print what would be done without changing anything");
  options.addPositional("directory", directories, "directory or block device to format", 1);
  options.addExamples(
      "  mkfs.trainfs --fsname=trainfs --mdt --mgs /srv/trainfs/mdt0\n"
      "  mkfs.trainfs --fsname=trainfs --mdt --mgs --auth --queued-renames /srv/trainfs/mdt0\n"
      "  mkfs.trainfs --fsname=trainfs --mdt --replica /srv/trainfs/mdt0\n"
      "  mkfs.trainfs --fsname=trainfs --ost --index=0 --mgsnode=mds1 /srv/trainfs/ost0\n"
      "  mkfs.trainfs --fsname=trainfs --ost --replace --index=0 --mgsnode=mds1 /srv/trainfs/ost0\n"
      "  mkfs.trainfs --fsname=trainfs --ost --index=1 --mgsnode=mds1@tcp:mds2@tcp /dev/sdb1\n"
      "  mkfs.trainfs -n --fsname=trainfs --ost --index=1 --mgsnode=mds1 /srv/trainfs/ost1\n");
  if (auto wrong = checkLustreFlags({argv + 1, argv + argc}); !wrong.empty()) usage(wrong);
  options.parseOrExit(argc, argv);

  if (directories.size() != 1) usage("specify exactly one directory or block device");
  request.directory = directories[0];
  request.device = findBlockDevice(request.directory);
  const bool hasDeviceOptions = !(request.backingType + request.mkfsOptions).empty();
  if (std::error_code error; hasDeviceOptions && fs::is_directory(request.directory, error))
    usage("--backfstype and --mkfsoptions apply only to a block device, not to a directory");
  if (!request.rescueKey.empty()) {
    if (mdt || ost || index || featureLevel || request.target.mgs || request.replica ||
        request.replace || request.auth || request.reformat || request.dryRun ||
        request.writeBehind || request.queuedRenames || request.allowNoise ||
        !(request.target.fsname + request.keyDirectory + defaultLayout).empty() ||
        !(request.trash + request.trashMinAge).empty() || !mgsNodes.empty() || hasDeviceOptions)
      usage("--rescue-key takes only a file and the directory of MDT0");
    return request;
  }
  if (request.target.mgs && !mdt && !ost)
    usage("trainfs has no separate MGS; format the first MDT with --mgs --mdt");
  if (mdt == ost) usage("specify either --mdt or --ost");
  if (request.target.fsname.empty()) usage("--fsname is missing");
  if (ost && !index) usage("--index is missing: each OST needs a unique index");
  if (ost && request.replica) usage("--replica requires --mdt");
  if (mdt && request.replace)
    usage("--replace requires --ost; for a new disk of an MDT, use --replica");
  request.target.kind = mdt ? Target::Kind::kMdt : Target::Kind::kOst;
  request.target.index = index.value_or(0);
  for (auto& list : mgsNodes) expandServerList(list, request.target.mgsNodes);
  request.target.uuid = randomUuid();
  // Every other MDT and replica starts at level 0 and takes the level of the file system it joins.
  request.createsFileSystem = mdt && !request.replica && request.target.index == 0;
  if (featureLevel && !request.createsFileSystem)
    usage("--feature-level applies only to the first MDT; other targets follow the file system");
  if (request.createsFileSystem) request.featureLevel = featureLevel.value_or(kFeatureLevelMax);
  if (!defaultLayout.empty() && !request.createsFileSystem)
    usage("--default-layout applies only to the first MDT; other targets follow the file system");
  request.progressive = defaultLayout.empty() ? request.featureLevel >= kLevelRelocation
                                              : defaultLayout == "progressive";
  if (request.replica && request.target.index == 0) request.target.mgs = true;
  if (auto wrong = checkTarget(request.target); !wrong.empty()) usage(wrong);
  checkAuth(request);
  checkWriteBehind(request);
  checkTrash(request);
  return request;
}

// ---- The directory, as it is ----

struct FileSystem {
  unsigned long magic;
  const char* name;
};

// statfs(2)'s numbers; those that <linux/magic.h> lacks are spelt out.
constexpr FileSystem kTried[] = {{EXT4_SUPER_MAGIC, "ext4"}, {XFS_SUPER_MAGIC, "xfs"}};
constexpr FileSystem kRemote[] = {
    {NFS_SUPER_MAGIC, "nfs"}, {SMB_SUPER_MAGIC, "smb"},   {0xff534d42, "cifs"},
    {0xfe534d42, "smb2"},     {FUSE_SUPER_MAGIC, "fuse"}, {V9FS_MAGIC, "9p"},
    {0x00c36400, "ceph"},     {AFS_SUPER_MAGIC, "afs"},   {CODA_SUPER_MAGIC, "coda"}};
constexpr FileSystem kUntried[] = {
    {TMPFS_MAGIC, "tmpfs"}, {BTRFS_SUPER_MAGIC, "btrfs"}, {OVERLAYFS_SUPER_MAGIC, "overlay"}};

template <size_t N>
const char* nameIn(const FileSystem (&list)[N], unsigned long magic) {
  for (auto& one : list)
    if (one.magic == magic) return one.name;
  return nullptr;
}

std::string fileSystemOf(const std::string& directory) {
  struct statfs status;
  if (statfs(directory.c_str(), &status) != 0) failErrno(directory);
  auto magic = static_cast<uint32_t>(status.f_type);
  if (auto* name = nameIn(kRemote, magic))
    throw Failure("is on " + std::string(name) +
                  "; a target must be on a local file system, ext4 or xfs");
  if (auto* name = nameIn(kTried, magic)) return name;
  auto* untried = nameIn(kUntried, magic);
  std::string name = untried != nullptr ? untried : fmt::format("type 0x{:x}", magic);
  std::fprintf(stderr, "mkfs.trainfs: %s: warning: on %s; trainfs is tested only on ext4 and xfs\n",
               directory.c_str(), name.c_str());
  return name;
}

// The places of a target's data, in its directory.
std::vector<std::string> placesOf(Target::Kind kind) {
  if (kind == Target::Kind::kMdt) return {"mdt"};
  return {"objects", "index"};
}

struct Found {
  bool target = false;              // a target file, readable or not
  bool unfinished = false;          // only the draft of one
  std::string name;                 // of the target
  std::vector<std::string> places;  // data that is there, and trainfs' if one of the above
  std::string foreign;              // something else, by name
  bool ours() const { return target || unfinished; }
};

Found look(const std::string& directory) {
  Found found;
  auto ofMdt = placesOf(Target::Kind::kMdt), ofOst = placesOf(Target::Kind::kOst);
  ofMdt.insert(ofMdt.end(), {"mdt.copy", "mdt.new"});  // another replica's, not finished
  ofOst.emplace_back("set-aside");
  auto among = [](auto& names, auto& name) {
    return std::find(names.begin(), names.end(), name) != names.end();
  };
  std::error_code error;
  for (fs::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    auto name = entry->path().filename().string();
    if (name == kTargetFile)
      found.target = true;
    else if (name == kTargetDraftFile)
      found.unfinished = true;
    else if (among(ofMdt, name) || among(ofOst, name))
      found.places.push_back(name);
    else if (name != "lost+found")
      found.foreign = name;
  }
  if (error) throw Failure(error.message());
  found.unfinished = found.unfinished && !found.target;
  if (Target target; found.target)
    found.name = loadTarget(directory, target).empty()
                     ? "target " + targetName(target)
                     : "a target with a corrupt " + std::string(kTargetFile);
  return found;
}

void requireUsable(const Request& request, const Found& found) {
  if (!request.reformat) {
    if (found.target)
      throw Failure("already formatted as " + found.name +
                    "; use --reformat to destroy it and format it again");
    if (found.unfinished)
      throw Failure("holds a target whose formatting was interrupted; use --reformat");
    auto& what = found.places.empty() ? found.foreign : found.places[0];
    if (!what.empty()) throw Failure("is not empty: it contains '" + what + "'");
  }
  // Without a target file, a directory called `objects` may be anybody's.
  if (!found.ours() && !found.places.empty())
    throw Failure("'" + found.places[0] + "' already exists and is not part of a trainfs target");
}

// ---- Changing it ----

void syncDirectory(const std::string& path) {
  const Descriptor directory(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory || fsync(*directory) != 0) failErrno(path);
}

// From here on the directory is ours. The draft also serves to try what an OST asks of the file
// system.
void writeDraft(const Request& request) {
  auto path = request.directory + "/" + kTargetDraftFile;
  auto old = request.directory + "/" + kTargetFile;
  if (rename(old.c_str(), path.c_str()) != 0 && errno != ENOENT) failErrno(old);
  int fd = open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
  if (fd < 0) failErrno(path);
  bool punches = fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 4096) == 0;
  int error = errno;
  close(fd);
  syncDirectory(request.directory);
  if (request.target.kind == Target::Kind::kOst && !punches)
    throw Failure(std::string("the file system cannot punch holes (fallocate): ") +
                  std::strerror(error));
}

void removePlaces(const Request& request, const Found& found) {
  for (auto& place : found.places) {
    std::error_code error;
    fs::remove_all(request.directory + "/" + place, error);
    if (error) throw Failure(place + ": " + error.message());
  }
  if (!found.places.empty()) syncDirectory(request.directory);
}

// Closed to others: what lies inside bypasses the permissions of the file system that it holds.
void makePlaces(const Request& request) {
  for (auto& place : placesOf(request.target.kind)) {
    auto path = request.directory + "/" + place;
    if (mkdir(path.c_str(), 0700) != 0) failErrno(path);
    syncDirectory(path);
  }
  syncDirectory(request.directory);
}

void markAsReplacement(const Request& request) {
  auto path = request.directory + "/" + kReplaceDownFile;
  if (!Descriptor(open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600))) failErrno(path);
  syncDirectory(fs::path(path).parent_path());
}

// A shard has one home node, and a large file gets the bandwidth of many.
Layout progressiveLayout() {
  Layout layout = striping::defaultLayout();
  const Component plain = layout.components.front();
  layout.components.clear();
  for (const auto& [endBytes, stripes] :
       {std::pair{kGiB, 1U}, std::pair{16 * kGiB, 4U}, std::pair{kExtentEof, 32U}}) {
    Component component = plain;
    if (!layout.components.empty()) component.startBytes = layout.components.back().endBytes;
    component.endBytes = endBytes;
    component.stripeCount = stripes;
    layout.components.push_back(component);
  }
  return layout;
}

void makeMetadata(const Request& request) {
  auto path = request.directory + "/" + placesOf(Target::Kind::kMdt)[0];
  timespec now;
  if (clock_gettime(CLOCK_REALTIME, &now) != 0) failErrno("clock_gettime");
  auto store = mds::LmdbStore::open(
      path, {.mapBytes = automaticMapBytes({path}, kGiB).front(), .create = true});
  auto txn = store->begin();
  auto format = request.replica ? mds::formatReplica : mds::format;
  format(*txn, request.target.fsname, static_cast<uint16_t>(request.target.index),
         {.seconds = now.tv_sec, .nanoseconds = static_cast<uint32_t>(now.tv_nsec)});
  mds::setFeatureLevels(*txn, {.floor = request.featureLevel, .level = request.featureLevel});
  if (request.createsFileSystem && request.featureLevel >= kLevelReplication) {
    ClusterConfig config{
        .version = 1, .pools = {}, .parameters = {{std::string(kDefaultCopies.name), kCopiesMax}}};
    if (request.writeBehind) mds::storeParameter(config, kWriteBehind.name, 1);
    if (request.queuedRenames) mds::storeParameter(config, kQueuedRenames.name, 1);
    if (const auto seconds = secondsOf(kTrash, request.trash))
      mds::storeParameter(config, kTrash.name, *seconds);
    if (const auto seconds = secondsOf(kTrashMinAge, request.trashMinAge))
      mds::storeParameter(config, kTrashMinAge.name, *seconds);
    txn->put(mds::kClusterConfigKey, mds::encodeClusterConfig(config));
  }
  if (request.progressive) {
    const mds::Command command{.now = {now.tv_sec, static_cast<uint32_t>(now.tv_nsec)},
                               .op = mds::SetLayoutOp{kRootInode, progressiveLayout()}};
    if (const int error = mds::apply(command, *txn).error; error != 0)
      failErrno("cannot set the default layout", error);
  }
  std::map<auth::Role, std::string> keys;
  if (request.auth) keys = mds::formatKeys(*txn, {now.tv_sec, static_cast<uint32_t>(now.tv_nsec)});
  txn->commit();
  txn.reset();
  store.reset();
  syncDirectory(path);
  if (request.auth) writeFirstKeys(request.keyDirectory, request.target.fsname, keys);
}

// ---- Telling about it ----

void printTarget(const Request& request, const std::string& fileSystem) {
  auto& target = request.target;
  std::string nodes;
  for (auto& node : target.mgsNodes) nodes += (nodes.empty() ? "mgsnode=" : ",") + node;
  std::printf("\n   Permanent disk data:\n");
  std::printf("Target:      %s\n", targetName(target).c_str());
  std::printf("Index:       %u\n", target.index);
  std::printf("trainfs FS:  %s\n", target.fsname.c_str());
  std::printf("Mount type:  %s\n", fileSystem.c_str());
  std::printf("Flags:       %s%s%s\n", target.kind == Target::Kind::kMdt ? "MDT" : "OST",
              target.mgs ? " MGS" : "", request.replace ? " replace" : "");
  std::printf("UUID:        %s\n", target.uuid.c_str());
  if (request.createsFileSystem) std::printf("Level:       %u\n", request.featureLevel);
  if (request.writeBehind) nodes += nodes.empty() ? "write-behind=1" : " write-behind=1";
  if (request.queuedRenames) nodes += " queued-renames=1";
  if (!request.trash.empty()) nodes += (nodes.empty() ? "trash=" : " trash=") + request.trash;
  if (!request.trashMinAge.empty())
    nodes += (nodes.empty() ? "trash-min-age=" : " trash-min-age=") + request.trashMinAge;
  std::printf("Parameters:  %s\n\n", nodes.c_str());
}

// The draft exists, and no data of an older target does.
void writeTarget(const Request& request) {
  makePlaces(request);
  if (request.target.kind == Target::Kind::kMdt) makeMetadata(request);
  if (request.replace) markAsReplacement(request);
  if (auto wrong = saveTarget(request.directory, request.target); !wrong.empty())
    throw Failure(wrong);
}

void formatDevice(const Request& request, const BlockDevice& device) {
  const DeviceFormat format(device, request.target,
                            {.backingType = request.backingType,
                             .mkfsOptions = request.mkfsOptions,
                             .reformat = request.reformat,
                             .allowNoise = request.allowNoise,
                             .dryRun = request.dryRun});
  if (request.auth)
    prepareKeyDirectory(request.keyDirectory, request.target.fsname, request.dryRun);
  printTarget(request, format.type());
  std::printf("checking for existing data: %s\n",
              format.contents().empty() ? "not found" : ("found " + format.contents()).c_str());
  std::printf("command: %s\n", format.commandLine().c_str());
  if (request.dryRun) {
    std::printf("Dry-run, exiting before disk write.\n");
    return;
  }
  std::printf("formatting %s\n", request.directory.c_str());
  std::fflush(stdout);
  const auto output = format.run();
  if (request.verbose) std::printf("%s\n", output.c_str());
  const DetachedMount mount(device, format.type());
  Request mounted = request;
  mounted.directory = mount.directory();
  writeDraft(mounted);
  writeTarget(mounted);
  mount.sync();
  std::printf("wrote %s; this name for the device stays the same after a reboot: UUID=%s\n",
              kTargetFile, request.target.uuid.c_str());
}

void formatDirectory(const Request& request) {
  TargetLock lock;
  struct stat status;
  if (stat(request.directory.c_str(), &status) != 0) throw Failure(std::strerror(errno));
  if (!S_ISDIR(status.st_mode))
    throw Failure(std::string(std::strerror(ENOTDIR)) + ", nor a block device");
  auto fileSystem = fileSystemOf(request.directory);
  if (auto wrong = lockTarget(request.directory, lock); !wrong.empty()) throw Failure(wrong);
  auto found = look(request.directory);
  requireUsable(request, found);
  if (request.auth)
    prepareKeyDirectory(request.keyDirectory, request.target.fsname, request.dryRun);
  printTarget(request, fileSystem);
  std::printf("checking for existing trainfs data: %s\n", found.ours() ? "found" : "not found");
  if (request.dryRun) {
    std::printf("Dry-run, exiting before disk write.\n");
    return;
  }
  std::fflush(stdout);
  writeDraft(request);
  if (found.ours()) {
    std::printf("removing %s\n",
                found.target ? found.name.c_str() : "the remains of an interrupted format");
    std::fflush(stdout);
    removePlaces(request, found);
  }
  std::printf("formatting %s\n", request.directory.c_str());
  writeTarget(request);
  std::printf("wrote %s/%s\n", request.directory.c_str(), kTargetFile);
}

int run(const Request& request) {
  auto fail = [&](const std::string& what) {
    // Words that come from below name the path themselves.
    bool named =
        what.starts_with(request.directory + ":") || what.starts_with(request.directory + "/");
    std::fflush(stdout);
    std::fprintf(stderr, "mkfs.trainfs: %s%s%s\n", named ? "" : request.directory.c_str(),
                 named ? "" : ": ", what.c_str());
    return kExitFailure;
  };
  try {
    if (request.quiet && std::freopen("/dev/null", "w", stdout) == nullptr) failErrno("/dev/null");
    if (request.rescueKey.empty() && request.device)
      formatDevice(request, *request.device);
    else if (request.rescueKey.empty())
      formatDirectory(request);
    else if (request.device)
      writeRescueKey(request.rescueKey, mountExistingTarget(*request.device).directory());
    else
      writeRescueKey(request.rescueKey, request.directory);
  } catch (const auth::Error& error) {
    std::fflush(stdout);
    std::fprintf(stderr, "mkfs.trainfs: %s\n", error.what());
    return kExitFailure;
  } catch (const std::runtime_error& failure) {
    return fail(failure.what());
  } catch (const kj::Exception& exception) {
    return fail(words(exception));
  }
  if (std::fflush(stdout) != 0)
    return fail(std::string("standard output: ") + std::strerror(errno));
  return 0;
}

}  // namespace

}  // namespace trainfs

int main(int argc, char** argv) {
  trainfs::startLogging("mkfs.trainfs", "warning");
  return trainfs::run(trainfs::parse(argc, argv));
}
