// trainfs-mds: serves metadata targets. Wiring only.
#include <kj/async-io.h>
#include <kj/exception.h>

#include <cstdio>
#include <stdexcept>

#include "auth/audit.h"
#include "auth/keyring.h"
#include "base/map_size.h"
#include "mds/force_new_cluster.h"
#include "mds/maintenance/fsck/store_check.h"
#include "mds/mdt_thread.h"
#include "mds/metrics.h"
#include "mds/replica/raft/self_check.h"
#include "mds/restore.h"
#include "mds/roles.h"
#include "mds/server/admission/connection_limit.h"
#include "mds/server/keys/keyring_sync.h"
#include "process/lmdb_file.h"
#include "process/target_devices.h"
#include "trainfs/base/config.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/process/server_process.h"
#include "trainfs/process/target.h"

namespace trainfs::mds {
namespace {

struct Config {
  std::string listen = fmt::format("*:{}", kDefaultMdsPort), advertise;
  uint32_t clientTermSeconds = 10, ostTermSeconds = 10, silenceSeconds = 60;
  uint32_t connectionsMax = 0, sessionsMax = 65536;
  uint32_t delegationThousands = 8000;
  uint32_t mapGigabytes = 0;
  uint32_t reserveMegabytes = 64;
  uint32_t changelogThousands = 10000, changelogIdleDays = 30;
  std::string metricsListen, keyFile, auditLog, restoreFile;
  bool check = false, forceNewCluster = false;
  std::vector<std::string> directories;
};

void declare(ProgramOptions& options, Config& config) {
  options.addForDaemon();
  options.add(
      "listen", config.listen,
      "listen on HOST[:PORT]; targets use consecutive ports starting at PORT (0: any free port)",
      checkListenAddress);
  options.add("advertise", config.advertise,
              "host that clients and other replicas use to reach this server (default: the host of "
              "--listen, or else this machine's host name)",
              checkReachableHost);
  options.add(
      "client-term", config.clientTermSeconds,
      "client lease duration in seconds: how long a client may use its caches after a renewal", 1,
      600, ValueUnit::kSeconds);
  options.add("ost-term", config.ostTermSeconds,
              "OST lease duration in seconds: how long an OST may serve after a renewal", 5, 600,
              ValueUnit::kSeconds);
  options.add("evict-after", config.silenceSeconds,
              "evict a client that has been unresponsive for this many seconds", 1, 86400,
              ValueUnit::kSeconds);
  options.add("max-connections", config.connectionsMax,
              "maximum number of connections of clients and OSSs per MDT (0: as many as the limit "
              "on open files allows)",
              0, 1 << 20);
  options.add("max-clients", config.sessionsMax, "maximum number of client sessions", 1, 1 << 20);
  options.add("max-delegations", config.delegationThousands,
              "maximum number of directory delegations per MDT, in thousands", 1, 1000000);
  options.add("map-size", config.mapGigabytes,
              "maximum size of the metadata store in GiB (0: it grows as needed)", 0, 16384,
              ValueUnit::kGibibytes);
  options.add("reserve", config.reserveMegabytes,
              "disk space in MiB reserved for the metadata store; with less free space, only "
              "operations that free space are accepted",
              64, 65536, ValueUnit::kMebibytes);
  options.add(
      "changelog-max", config.changelogThousands,
      "deregister a changelog user that falls behind by more than this many thousand records", 1,
      1000000);
  options.add(
      "changelog-idle", config.changelogIdleDays,
      "deregister a changelog user that has records to clear and is idle for this many days", 1,
      3650, ValueUnit::kDays);
  options.add("metrics-listen", config.metricsListen,
              "serve Prometheus metrics over HTTP on HOST:PORT (default: off)",
              checkMetricsAddress);
  options.add("key", config.keyFile,
              "file with a server key (default: FSNAME.server.key or FSNAME.key in /etc/trainfs)");
  options.add("audit-log", config.auditLog,
              "append administrative commands and refused access to this file (default: the log)");
  options.add("check", config.check,
              "check the metadata for consistency, print the problems and exit (status 1 if there "
              "are any)");
  options.add("force-new-cluster", config.forceNewCluster,
              "after a majority of the replicas is lost for good, serve this replica, or a copy of "
              "one, as the only one; the latest operations may be missing");
  options.add("restore", config.restoreFile,
              "fill an empty replica from this file of a recovery checkpoint and exit, as tfs "
              "recover does");
  options.addPositional("DIR", config.directories,
                        "directories or block devices, formatted with mkfs.trainfs --mdt", 1,
                        "target");
}

ServerOptions serverOptions(const Config& config) {
  ServerOptions options;
  options.clientTerm = config.clientTermSeconds * kj::SECONDS;
  options.ostTerm = config.ostTermSeconds * kj::SECONDS;
  options.silenceMax = config.silenceSeconds * kj::SECONDS;
  options.sessionsMax = config.sessionsMax;
  options.delegationsMax = config.delegationThousands * size_t{1000};
  options.changelogRecordsMax = config.changelogThousands * uint64_t{1000};
  options.changelogIdleMax = config.changelogIdleDays * kj::DAYS;
  return options;
}

JournalOptions journalOptions(const Config& config) {
  JournalOptions options;
  options.store.mapBytes = config.mapGigabytes * kGiB;
  options.store.reserveBytes = config.reserveMegabytes * kMiB;
  options.store.checkPages = config.check;
  return options;
}

Target loadMdt(const std::string& directory) {
  Target target;
  if (auto wrong = loadTarget(directory, target); !wrong.empty()) throw std::runtime_error(wrong);
  if (target.kind != Target::Kind::kMdt)
    throw std::runtime_error(directory + ": " + targetName(target) + " is not a metadata target");
  return target;
}

// Replicas of one MDT are there to outlive each other's server.
void requireTogether(const MdtConfig& one, const MdtConfig& other) {
  auto both = one.directory + " and " + other.directory;
  if (one.target.fsname != other.target.fsname)
    throw std::runtime_error(both + " belong to different file systems");
  if (one.target.index == other.target.index)
    throw std::runtime_error(both + " are both " + targetName(one.target) +
                             ": each replica of an MDT needs its own server");
}

void chooseMapSizes(std::vector<MdtConfig>& mdts) {
  std::vector<std::string> stores;
  for (const auto& mdt : mdts) stores.push_back(mdt.directory + "/mdt");
  const auto sizes = automaticMapBytes(stores);
  for (size_t i = 0; i < mdts.size(); ++i) mdts[i].journal.store.mapBytes = sizes[i];
}

std::vector<MdtConfig> loadMdts(const Config& config, const TargetDevices& devices) {
  HostPort at;
  parseListenAddress(config.listen, kDefaultMdsPort, at);
  if (at.port + config.directories.size() - 1 > 65535)
    throw std::runtime_error("the port range extends beyond 65535; choose a lower first port");
  std::vector<MdtConfig> mdts;
  for (auto& name : config.directories) {
    const auto directory = devices.directoryOf(name);
    MdtConfig mdt{directory,        loadMdt(directory),     at,
                  config.advertise, journalOptions(config), serverOptions(config)};
    for (auto& other : mdts) requireTogether(other, mdt);
    mdts.push_back(std::move(mdt));
    if (at.port != 0) ++at.port;
  }
  if (config.mapGigabytes == 0) chooseMapSizes(mdts);
  return mdts;
}

std::vector<std::unique_ptr<Journal>> openJournals(auto& mdts, auto open) {
  std::vector<std::unique_ptr<Journal>> journals;
  for (auto& mdt : mdts) {
    try {
      journals.push_back(open(mdt));
    } catch (const kj::Exception& e) {
      throw std::runtime_error(mdt.directory + ": " + words(e));
    }
  }
  return journals;
}

// As the last checkpoint has it: which later entries of the log count, the replicas decide.
bool check(Journal& journal, const std::string& before) {
  uint64_t problems = 0;
  auto view = journal.store().snapshot();
  StoreCheck check(*view, [&](auto problem) {
    ++problems;
    std::printf("%s%s\n", before.c_str(), problem.text.c_str());
  });
  check.goOn();
  std::printf("%s%llu records, %llu problems\n", before.c_str(),
              static_cast<unsigned long long>(check.seen()),
              static_cast<unsigned long long>(problems));
  return problems == 0;
}

int checkAll(const std::vector<MdtConfig>& mdts) {
  auto journals = openJournals(mdts, openJournal);
  bool sound = true;
  try {
    for (size_t i = 0; i < mdts.size(); ++i)
      sound &= check(*journals[i], mdts.size() == 1 ? "" : targetName(mdts[i].target) + ": ");
  } catch (const Corruption& corruption) {
    throw std::runtime_error(words(corruption));
  }
  return sound ? 0 : 1;
}

void limitConnections(size_t descriptors, uint32_t wanted, std::vector<MdtConfig>& mdts) {
  auto budget = connectionBudget(descriptors, mdts.size(), wanted);
  if (budget.max < wanted)
    spdlog::warn(
        "max-connections is {}, but the limit of {} open files allows only {} per MDT; raise it "
        "with LimitNOFILE or ulimit -n",
        wanted, descriptors, budget.max);
  spdlog::info("accepting {} connections per MDT, and {} more from servers and tools", budget.max,
               budget.reserved);
  for (auto& mdt : mdts) {
    mdt.server.connectionsMax = budget.max;
    mdt.server.connectionsReserved = budget.reserved;
  }
}

// A damaged replica needs a key to copy another, and may have no key file.
void salvageKey(const MdtConfig& mdt, auth::Keyring& keyring) {
  auto options = mdt.journal.store;
  options.usesChecksums = false;
  (void)kj::runCatchingExceptions(
      [&] { syncKeyring(*LmdbStore::open(mdt.directory + "/mdt", options)->snapshot(), keyring); });
}

// A replica of MDT0 that signs its own key must start whatever the default file holds.
std::shared_ptr<auth::Keyring> openKeyring(const Config& config, const MdtConfig& mdt,
                                           Journal* journal) {
  auto sync = [&](auth::Keyring& keyring) {
    if (journal != nullptr) return syncKeyring(*journal->store().snapshot(), keyring);
    if (!keyring.credential()) salvageKey(mdt, keyring);
  };
  std::shared_ptr<auth::Keyring> keyring;
  try {
    keyring = std::make_shared<auth::Keyring>(auth::Keyring::Options{
        .fsname = mdt.target.fsname, .file = config.keyFile, .use = auth::Keyring::Use::kServer});
  } catch (const auth::Error& error) {
    keyring = std::make_shared<auth::Keyring>(nullptr);
    sync(*keyring);
    if (!config.keyFile.empty() || !keyring->credential()) throw;
    spdlog::info("{} needs no key file, and ignores this: {}", targetName(mdt.target), error.what());
  }
  sync(*keyring);
  return keyring;
}

int serve(ServerProcess& process, const Config& config, std::vector<MdtConfig> mdts) {
  if (mdts.size() > 1) showThreadNames();
  limitConnections(process.descriptorsMax(), config.connectionsMax, mdts);
  // Here a signal can end the wait. The MDTs then find the name in the cache.
  const auto& host = mdts[0].listen.host;
  if (!isAnyHost(host) && isLoopbackHost(resolveAtStartup(host)[0].host()) && !isLoopbackHost(host))
    spdlog::warn("--listen={} resolves to a loopback address: other nodes cannot reach it", host);
  if (!config.auditLog.empty()) auth::openAuditLog(config.auditLog);
  auto journals = openJournals(mdts, openJournalUnlessDamaged);  // all, before any serves
  for (size_t i = 0; i < mdts.size(); ++i)
    mdts[i].server.keyring = openKeyring(config, mdts[i], journals[i].get());
  auto io = kj::setupAsyncIo();
  prepareMdts(io, mdts, journals, config.forceNewCluster);
  auto end = process.asksToStop(io.unixEventPort).then([] { return 0; });
  Roles roles(process, mdts.size());
  std::vector<std::unique_ptr<MdtThread>> threads;
  for (size_t i = 0; i < mdts.size(); ++i) {
    threads.push_back(std::make_unique<MdtThread>(
        mdts[i], std::move(journals[i]),
        [&roles, i](std::string role) { roles.set(i, std::move(role)); }));
    end = end.exclusiveJoin(threads.back()->failure().then([] { return 1; }));
  }
  auto metrics = serveMetrics(config.metricsListen, [&](MetricsPage& page) {
    for (size_t i = 0; i < mdts.size(); ++i)
      fillMetrics(page, targetName(mdts[i].target), threads[i]->statistics(),
                  spaceOfMdt(mdts[i].directory));
  });
  int status = end.wait(io.waitScope);
  metrics.reset();
  for (auto& thread : threads) thread->beginStop();
  return status;
}

int run(ServerProcess& process, const Config& config) {
  if (auto wrong = checkLogRoundTrip(); !wrong.empty()) throw std::runtime_error(wrong);
  TargetDevices devices(config.directories, TargetDevices::AtExit::kUnmount);
  devices.mountAll(TargetDevices::Wait::kUntilDone);
  auto mdts = loadMdts(config, devices);
  std::vector<TargetLock> locks(mdts.size());
  for (size_t i = 0; i < mdts.size(); ++i)
    if (auto wrong = lockTarget(mdts[i].directory, locks[i]); !wrong.empty())
      throw std::runtime_error(wrong);
  if (!config.restoreFile.empty()) {
    if (mdts.size() != 1) throw std::runtime_error("--restore takes one target");
    restoreMdt(mdts[0], config.restoreFile);
    return 0;
  }
  return config.check ? checkAll(mdts) : serve(process, config, mdts);
}

}  // namespace
}  // namespace trainfs::mds

// Read by jemalloc; the environment variable MALLOC_CONF overrides it. Requests of thousands of
// clients touch memory all over the heap, and huge pages save much of the address translation.
// Each arena takes a huge page, so there are few. A burst of requests allocates thousands of
// objects of one size, and large slabs make that cheaper.
extern "C" {
// NOLINTNEXTLINE(readability-identifier-naming): named by jemalloc
const char* malloc_conf = "thp:always,metadata_thp:auto,narenas:4,slab_sizes:1-8192:16";
}

int main(int argc, char** argv) {
  trainfs::mds::Config config;
  trainfs::ProgramOptions options("trainfs-mds",
                                  "Serves metadata targets of a trainfs file system.");
  trainfs::mds::declare(options, config);
  trainfs::MountCommand mountCommand(options);
  options.addExamples(
      "  trainfs-mds /srv/trainfs/mdt0\n"
      "  trainfs-mds --listen=10.0.0.1 --metrics-listen='*:9171' /srv/trainfs/mdt0 "
      "/srv/trainfs/mdt1\n"
      "  trainfs-mds /dev/sdb1\n"
      "  trainfs-mds --mount-only /dev/sdb1\n"
      "  trainfs-mds --check-config --config=/etc/trainfs/mdt0.toml\n");
  if (auto status = mountCommand.run(argc, argv, config.directories)) return *status;
  return trainfs::runServer(options, argc, argv, [&](trainfs::ServerProcess& process) {
    mountCommand.requireUnset();
    trainfs::nameLostPages();
    return trainfs::mds::run(process, config);
  });
}
