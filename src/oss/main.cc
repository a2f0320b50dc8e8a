// trainfs-oss: serves object storage targets. Wiring only.
#include <kj/async-io.h>
#include <kj/exception.h>

#include <algorithm>
#include <filesystem>
#include <set>
#include <stdexcept>

#include "auth/audit.h"
#include "auth/keyring.h"
#include "base/map_size.h"
#include "base/usable_cpus.h"
#include "oss/chain/marks.h"
#include "oss/control/addresses.h"
#include "oss/control/control.h"
#include "oss/control/disk_watch.h"
#include "oss/control/leftovers.h"
#include "oss/index_repairs.h"
#include "oss/late_targets.h"
#include "oss/metrics.h"
#include "process/lmdb_file.h"
#include "process/target_devices.h"
#include "trainfs/base/config.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/host_name.h"
#include "trainfs/base/io_backend.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/process/server_process.h"
#include "trainfs/process/target.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::oss {
namespace {

struct Config {
  std::string dataListen = "*";
  std::string advertise, metricsListen;
  std::string node, rack;
  std::string keyFile, auditLog;
  uint32_t workers = 0;  // 0: by the CPUs
  // Each worker takes a port. Firewalls and other servers of the node may allow for only four.
  uint32_t workersMax = 4;
  std::optional<uint32_t> directWriteMibPerSecond;
  uint32_t connectionsMax = 0;
  uint32_t idleSeconds = WorkerConfig().idleTimeout.count();
  uint32_t diskTimeoutSeconds = 10;
  uint32_t spinMicroseconds = kSpinMicroseconds;
  std::string ioBackend = "auto";
  bool acceptOlderCopy = false, recomputeChecksums = false;
  std::vector<std::string> directories;
};

// What outlasts a reopening of the targets.
struct EarlierRuns {
  std::set<std::string> targets;  // that were opened, as named in Config::directories
  DiskWatch::Monitors monitors;
  IndexRepairs repairs;
};

// They are shown in lists, between blanks.
std::string checkPlaceName(const std::string& name) {
  constexpr size_t kBytesMax = 255;
  bool plain = std::ranges::all_of(name, [](unsigned char c) { return c > ' ' && c != 0x7f; });
  return plain && name.size() <= kBytesMax ? "" : "must be at most 255 bytes, without whitespace";
}

std::string checkIoBackend(const std::string& name) {
  return parseIoBackend(lowerCase(name)) ? "" : "must be auto or epoll";
}

void declare(ProgramOptions& options, Config& config) {
  options.addForDaemon();
  options.add("data-listen", config.dataListen,
              "listen for data on HOST[:PORT]; workers use consecutive ports starting at PORT (0: "
              "any free port)",
              checkListenAddress);
  options.add("advertise", config.advertise,
              "comma-separated hosts at which clients reach the data ports, at most 16 (default: "
              "the local address of the connection to the MDS, and one of each other interface)",
              checkAdvertised);
  options.add("node", config.node,
              "name of this machine in the cluster map (default: its host name)", checkPlaceName);
  options.add("rack", config.rack, "name of this machine's rack or other failure domain",
              checkPlaceName);
  options.add("key", config.keyFile,
              "file with the server key (default: FSNAME.server.key or FSNAME.key in "
              "/etc/trainfs, as soon as one exists)");
  options.add("audit-log", config.auditLog,
              "append refused access to this file (default: the ordinary log)");
  options.add("workers", config.workers,
              "number of data worker threads (0: half the usable CPUs, up to max-workers)", 0,
              kOstPortsMax);
  options.add("max-workers", config.workersMax,
              "most data workers, and so data ports, that the server chooses by itself", 1,
              kOstPortsMax);
  options.add("direct-write-rate", config.directWriteMibPerSecond,
              "large writes to replicas bypass the page cache only while the disk takes this many "
              "MiB/s (0: never; default: at any rate)",
              0, 1 << 20);
  options.add("max-connections", config.connectionsMax,
              "maximum number of client connections (0: half the limit on open files)", 0, 1 << 20);
  options.add("idle-timeout", config.idleSeconds,
              "seconds after which an unused client connection is closed", 1, 86400,
              ValueUnit::kSeconds);
  options.add("disk-timeout", config.diskTimeoutSeconds,
              "seconds without progress after which a disk counts as hung (0: do not test disks)",
              0, 3600, ValueUnit::kSeconds);
  options.add("spin-us", config.spinMicroseconds,
              "microseconds that a busy worker polls for more work before it sleeps", 0,
              kSpinMicrosecondsMax, ValueUnit::kMicroseconds);
  options.add("io-backend", config.ioBackend,
              "auto: use io_uring if it is allowed, otherwise epoll and threads; epoll: never use "
              "io_uring",
              checkIoBackend);
  options.add("accept-older-copy", config.acceptOlderCopy,
              "serve an older copy of a target; use this only if the newer copy is lost");
  options.add("recompute-checksums", config.recomputeChecksums,
              "accept the data of the objects that have lost their checksums with a damaged index");
  options.add("metrics-listen", config.metricsListen,
              "serve Prometheus metrics over HTTP on HOST:PORT (default: off)",
              checkMetricsAddress);
  options.addPositional("DIR", config.directories,
                        "directories or block devices, formatted with mkfs.trainfs --ost", 1,
                        "targets");
}

// Made anew, an index would take whatever the objects hold now for right.
void requireIndexOfObjects(const std::string& directory) {
  namespace fs = std::filesystem;
  std::error_code none;
  auto file = directory + "/index/data.mdb";
  bool index = fs::exists(file, none) && fs::file_size(file, none) > 0;
  bool objects =
      fs::exists(directory + "/objects", none) && !fs::is_empty(directory + "/objects", none);
  // With that file, ObjectIndex knows that it has lost all records.
  if (!index && objects && !readStartFile(directory + "/index"))
    throw std::runtime_error(file + " is missing or empty, but the target contains objects");
}

// For each of the targets, whether it can be opened or not.
std::vector<uint64_t> chooseIndexMapBytes(const Config& config, const TargetDevices& devices) {
  constexpr uint64_t kWorkerAddressBytes = 256 * kMiB;  // its buffers, and the stacks of threads
  std::vector<std::string> indexes;
  for (const auto& name : config.directories)
    indexes.push_back(devices.locate(name).directory + "/index");
  auto sizes =
      automaticMapBytes(indexes, ObjectIndex::kUsualMapBytes, config.workers * kWorkerAddressBytes);
  if (const uint64_t least = std::ranges::min(sizes); least < ObjectIndex::kUsualMapBytes)
    spdlog::info(
        "address space is limited (ulimit -v, or the kernel): an object index can grow to {} MiB, "
        "enough for about {} GiB of data",
        least / kMiB, least / kMiB * 7);
  return sizes;
}

std::unique_ptr<Ost> openOst(const std::string& directory, TargetLock& lock, bool olderCopy,
                             uint64_t mapBytes) {
  auto require = [&](const std::string& wrong) {
    if (!wrong.empty()) throw std::runtime_error(wrong);
  };
  auto ost = std::make_unique<Ost>();
  require(loadTarget(directory, ost->target));
  require(lockTarget(directory, lock));
  if (ost->target.kind != Target::Kind::kOst)
    throw std::runtime_error(directory + " is not an OST but " + targetName(ost->target));
  if (ost->target.mgsNodes.empty())
    throw std::runtime_error(directory + "/" + kTargetFile + " has no MDS address (mgsnode)");
  ost->name = targetName(ost->target);
  ost->directory = directory;
  ost->mgsNodes = std::make_unique<MgsNodes>(directory, ost->target);
  requireIndexOfObjects(directory);
  ost->affiliation = Affiliation(directory);
  std::string note = std::string(VerifierNote::kDirectory) + "/" + ost->target.uuid;
  // The index and the objects of a copy may be from different times.
  const auto openIndex = [&] {
    ost->index = std::make_unique<ObjectIndex>(directory + "/index", note, bootOfMachine(),
                                               olderCopy, mapBytes);
    return !(olderCopy || ost->index->hasLostRecords()) ||
           ChainMarks::eraseAllCursors(*ost->index).ok();
  };
  bool isReady = openIndex();
  if (const auto damage = ost->index->damage(); !damage.empty()) {
    ost->index = nullptr;
    rebuildIndex(directory + "/index", damage, mapBytes);
    isReady = openIndex();
  }
  if (!isReady)
    throw std::runtime_error(directory + "/index: cannot erase the progress of resyncs");
  ost->unclean = ost->index->foundUnclean();
  return ost;
}

// The scan for dirty objects then reads them.
void recomputeChecksums(Ost& ost) {
  const auto count = ost.index->acceptUnverified();
  if (!count || *count > 0) ost.unclean = true;
  if (count)
    spdlog::warn("{}: computing new checksums for {} objects", ost.name, *count);
  else
    spdlog::error("{}: cannot recompute checksums: {}", ost.name, strerror(count.errnoOrZero()));
}

// One failed disk must not take the other disks of its node down. Returns null if it is skipped.
std::unique_ptr<Ost> tryOpenOst(const TargetDevices& devices, const std::string& name,
                                TargetLock& lock, bool olderCopy, uint64_t mapBytes) {
  std::string reason;
  try {
    return openOst(devices.directoryOf(name), lock, olderCopy, mapBytes);
  } catch (const kj::Exception& exception) {
    reason = words(exception);
  } catch (const std::runtime_error& error) {
    reason = error.what();
  }
  spdlog::error("not serving {}: {}", name, reason);
  return nullptr;
}

std::vector<std::unique_ptr<Ost>> openOsts(const Config& config, const TargetDevices& devices,
                                           std::vector<TargetLock>& locks, EarlierRuns& earlier) {
  auto& opened = earlier.targets;
  const bool several = config.directories.size() > 1;
  std::vector<std::unique_ptr<Ost>> osts;
  const auto mapBytes = chooseIndexMapBytes(config, devices);
  for (size_t i = 0; i < config.directories.size(); ++i) {
    const auto& name = config.directories[i];
    if (earlier.repairs.isRunning(devices.locate(name).directory)) continue;
    TargetLock lock;
    const bool olderCopy = config.acceptOlderCopy && !opened.contains(name);
    auto ost = several ? tryOpenOst(devices, name, lock, olderCopy, mapBytes[i])
                       : openOst(devices.directoryOf(name), lock, olderCopy, mapBytes[i]);
    if (!ost) continue;
    ost->nextIndexRebuild = earlier.repairs.nextAllowed(ost->directory);
    if (opened.insert(name).second && config.recomputeChecksums) recomputeChecksums(*ost);
    for (const auto& other : osts) {
      if (other->target.fsname != ost->target.fsname)
        throw std::runtime_error(other->name + " and " + ost->name +
                                 " belong to different file systems");
      if (other->target.index == ost->target.index)
        throw std::runtime_error(other->directory + " and " + name + " have the same index");
    }
    locks.push_back(std::move(lock));
    osts.push_back(std::move(ost));
  }
  if (osts.empty()) throw std::runtime_error("none of the targets can be served");
  return osts;
}

struct DataPorts {
  std::string host;
  std::vector<Listener> listeners;
  bool loopbackOnly = false;
};

DataPorts openPorts(const Config& config) {
  HostPort place;
  parseListenAddress(config.dataListen, kDefaultOssDataPort, place);
  if (place.port + config.workers - 1 > 65535)
    throw std::runtime_error("the port range extends beyond 65535; choose a lower first port");
  DataPorts ports{place.host, {}};
  if (!isAnyHost(place.host)) place.host = resolveAtStartup(place.host)[0].host();
  ports.loopbackOnly = isLoopbackHost(place.host);
  if (ports.loopbackOnly && !isLoopbackHost(ports.host))
    spdlog::warn(
        "--data-listen={} resolves to the loopback address {}: other nodes cannot reach it",
        ports.host, place.host);
  for (uint32_t i = 0; i < config.workers; ++i)
    ports.listeners.push_back(listenOn(place.host, place.port == 0 ? 0 : place.port + i));
  return ports;
}

void setAdvertised(const Config& config, const DataPorts& ports, Control::Config& control) {
  std::vector<std::string> hosts;
  parseAdvertised(config.advertise, hosts);
  for (const auto& host : hosts)
    if (isAnyHost(ports.host) && isLoopbackHost(host))
      spdlog::warn("--advertise={} is a loopback address: clients on other nodes cannot reach it",
                   host);
  if (!hosts.empty()) {
    control.advertisedHost = hosts.front();
    hosts.erase(hosts.begin());
    control.furtherHosts = [hosts](const std::string&) { return hosts; };
  } else if (isAnyHost(ports.host)) {
    control.furtherHosts = [ipv4Only = ports.host == "0.0.0.0"](const std::string& host) {
      return chooseFurtherHosts(listInterfaces(), host, ipv4Only);
    };
  } else {
    control.advertisedHost = ports.host;
  }
}

// Half of the descriptors are for connections, and a quarter for object files.
uint32_t connectionLimit(const Config& config, size_t descriptors) {
  uint32_t share = std::min<size_t>(descriptors / 2, 1 << 20);
  uint32_t limit = config.connectionsMax != 0 ? config.connectionsMax : share;
  if (limit > share)
    spdlog::warn(
        "max-connections is {}, but the limit of {} open files leaves room for {} connections; "
        "raise it (LimitNOFILE, ulimit -Hn)",
        limit, descriptors, share);
  spdlog::info("accepting up to {} client connections", limit);
  return limit;
}

// Each OST says by itself when it serves.
std::string describe(const std::vector<std::unique_ptr<Ost>>& osts, const DataPorts& ports) {
  std::string text = "listening on data ports";
  for (auto& listener : ports.listeners) text += " " + std::to_string(listener.port);
  text += " of " + ports.host + " for";
  for (auto& ost : osts) text += " " + ost->name;
  return text;
}

// The other targets wait only for a rebuild that is quicker than a second restart.
void rebuildDamagedIndexes(const std::vector<std::unique_ptr<Ost>>& osts,
                           std::vector<TargetLock>& locks, IndexRepairs& repairs) {
  using Clock = std::chrono::steady_clock;
  bool servesOthers = false;
  for (size_t i = 0; i < osts.size(); ++i) {
    if (osts[i]->awaitsIndexRebuild())
      repairs.start(*osts[i], std::move(locks[i]));
    else
      servesOthers = true;
  }
  repairs.collect(servesOthers ? Clock::now() + std::chrono::seconds(1) : Clock::time_point::max());
}

// Returns the exit status, or nothing if the server must start over to open its targets again.
std::optional<int> serve(ServerProcess& process, const Config& config, TargetDevices& devices,
                         EarlierRuns& earlier) {
  const LateTargets late(config.directories, devices);
  std::vector<TargetLock> locks;
  const size_t openedBefore = earlier.targets.size();
  auto osts = openOsts(config, devices, locks, earlier);
  const bool acceptOlderCopy = config.acceptOlderCopy && earlier.targets.size() > openedBefore;
  const auto keyring = std::make_shared<auth::Keyring>(
      auth::Keyring::Options{osts[0]->target.fsname, config.keyFile, auth::Keyring::Use::kServer});
  auto ports = openPorts(config);
  auto io = kj::setupAsyncIo();

  SessionTable sessions;
  Control::Config controlConfig{.acceptOlderCopy = acceptOlderCopy,
                                .node = config.node.empty() ? ownHostName() : config.node,
                                .rack = config.rack,
                                .keyring = keyring,
                                .listensBeyondLoopback = !ports.loopbackOnly};
  setAdvertised(config, ports, controlConfig);
  for (auto& listener : ports.listeners) controlConfig.ports.push_back(listener.port);
  Control control(io, controlConfig, osts, sessions);

  uint32_t connectionsMax = connectionLimit(config, process.descriptorsMax());
  setDefaultIoBackend(parseIoBackend(lowerCase(config.ioBackend)).value_or(IoBackend::kAuto));
  const auto group = std::make_shared<WorkerGroup>(config.workers);
  std::vector<std::unique_ptr<WorkerThread>> workers;
  for (uint32_t i = 0; i < config.workers; ++i) {
    WorkerConfig worker{.number = i, .count = config.workers, .group = group};
    worker.connectionsMax = std::max(1u, connectionsMax / config.workers);
    worker.idleTimeout = std::chrono::seconds(config.idleSeconds);
    worker.spinMicroseconds = config.spinMicroseconds;
    worker.keyring = keyring;
    worker.diskThreads = config.diskTimeoutSeconds != 0;
    if (config.directWriteMibPerSecond)
      worker.limits.directBytesPerSecond = *config.directWriteMibPerSecond * kMiB;
    // A sixteenth of the descriptors for handshakes.
    worker.handshakesMax =
        std::clamp<size_t>(process.descriptorsMax() / 16 / config.workers, 8, 1024);
    // A quarter of the descriptors for object files, over all workers and OSTs.
    worker.limits.descriptors = std::clamp<size_t>(
        process.descriptorsMax() / 4 / config.workers / osts.size(), 16, worker.limits.descriptors);
    workers.push_back(
        std::make_unique<WorkerThread>(worker, ports.listeners[i].socket, osts, sessions, control));
  }
  auto metrics = serveMetrics(config.metricsListen,
                              [&](MetricsPage& page) { fillMetrics(page, osts, workers); });
  std::vector<std::unique_ptr<Leftovers>> leftovers;
  for (auto& ost : osts)
    if (ost->unclean) leftovers.push_back(std::make_unique<Leftovers>(*ost, workers));
  DiskWatch disks(osts, workers, earlier.monitors, std::chrono::seconds(config.diskTimeoutSeconds));
  bool startOver = false;
  auto appeared = late.appeared(io.provider->getTimer(), osts).then([&](std::string directory) {
    spdlog::info("{} has appeared; restarting to serve it too", directory);
    return disks.untilNoneHangs(io.provider->getTimer()).then([&] { startOver = true; });
  });
  auto rebuilt = earlier.repairs.untilOneEnds(io.provider->getTimer()).then([&] {
    spdlog::info("the rebuild of an index has ended; restarting to serve its target too");
    return disks.untilNoneHangs(io.provider->getTimer()).then([&] { startOver = true; });
  });
  appeared = appeared.exclusiveJoin(kj::mv(rebuilt));
  // A disk that keeps failing must not keep the other OSTs restarting.
  const auto reopenAfter = (openedBefore == 0 || osts.size() == 1 ? 0 : 60) * kj::SECONDS;
  auto recovered = disks.run(io.provider->getTimer(), reopenAfter).then([&] {
    if (std::ranges::any_of(osts, [](const auto& ost) { return ost->awaitsIndexRebuild(); }))
      spdlog::warn("restarting to rebuild a damaged index");
    else
      spdlog::warn("a disk works again after errors; restarting to reopen it");
    startOver = true;
  });
  auto signalled = process.asksToStop(io.unixEventPort);
  auto stop = signalled.exclusiveJoin(kj::mv(appeared)).exclusiveJoin(kj::mv(recovered));
  auto description = describe(osts, ports);
  if (const size_t skipped = config.directories.size() - osts.size(); skipped != 0)
    description += fmt::format("; targets skipped because of errors: {}", skipped);
  spdlog::info("{}", description);
  process.serving(std::move(description));
  bool asked = control.run(workers, kj::mv(stop)).wait(io.waitScope);
  metrics.reset();
  control.endChecks();
  leftovers.clear();
  for (auto& worker : workers) worker->beginStop();
  for (auto& worker : workers) worker->stop();
  for (auto& ost : osts)
    if (!ost->unclean) ost->index->noteOrderlyStop();
  spdlog::info("stopped");
  if (!asked || !startOver) return asked ? 0 : 1;
  workers.clear();
  rebuildDamagedIndexes(osts, locks, earlier.repairs);
  return std::nullopt;
}

int run(ServerProcess& process, Config config) {
  if (config.workers == 0) config.workers = std::clamp(usableCpus() / 2, 1u, config.workersMax);
  TargetDevices devices(config.directories, TargetDevices::AtExit::kUnmount);
  devices.mountAll(config.directories.size() > 1 ? TargetDevices::Wait::kUntilTimeout
                                                 : TargetDevices::Wait::kUntilDone);
  for (EarlierRuns earlier;;)
    if (auto status = serve(process, config, devices, earlier)) return *status;
}

}  // namespace
}  // namespace trainfs::oss

int main(int argc, char** argv) {
  trainfs::oss::Config config;
  trainfs::ProgramOptions options("trainfs-oss",
                                  "Serves object storage targets of a trainfs file system.");
  trainfs::oss::declare(options, config);
  trainfs::MountCommand mountCommand(options);
  options.addExamples(
      "  trainfs-oss /srv/trainfs/ost0\n"
      "  trainfs-oss --data-listen=10.1.0.7:7180 --workers=8 /srv/trainfs/ost0 /srv/trainfs/ost1\n"
      "  trainfs-oss --advertise=10.1.0.7,10.2.0.7 /srv/trainfs/ost0\n"
      "  trainfs-oss /dev/sdb1 UUID=0f8fad5b-d9cb-469f-a165-70867728950e\n"
      "  trainfs-oss --mount-only --config=/etc/trainfs/oss0.toml\n"
      "  trainfs-oss --check-config --config=/etc/trainfs/oss0.toml\n");
  if (auto status = mountCommand.run(argc, argv, config.directories)) return *status;
  return trainfs::runServer(options, argc, argv, [&](trainfs::ServerProcess& process) {
    mountCommand.requireUnset();
    trainfs::nameLostPages();
    if (!config.auditLog.empty()) trainfs::auth::openAuditLog(config.auditLog);
    return trainfs::oss::run(process, config);
  });
}
