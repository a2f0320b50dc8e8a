// trainfs-gateway: serves a file system over WebHDFS. Wiring only.
#include <kj/async-io.h>

#include <stdexcept>

#include "gateway/server.h"
#include "library/base/options.h"
#include "trainfs/base/config.h"
#include "trainfs/base/host_name.h"
#include "trainfs/base/logging.h"
#include "trainfs/process/metrics.h"
#include "trainfs/process/server_process.h"

namespace trainfs::gateway {
namespace {

constexpr uint16_t kWebHdfsPort = 9870;

struct Config {
  std::string source, key, clientOptions, metricsListen;
  std::string listen = "127.0.0.1", defaultUser = "nobody";
  std::vector<std::string> trusted, proxyUsers;
  bool checksLocalUsers = false, allowsRoot = false, isReadOnly = false;
  uint32_t threads = 64, clientTimeoutSeconds = 24 * 3600;

  // Requests that wait for a server for ever would take all threads.
  std::string libraryOptions() const {
    return "soft," + clientOptions + (isReadOnly ? ",ro" : "") + (key.empty() ? "" : ",key=" + key);
  }
};

std::string checkConfig(const Config& config) {
  library::Options parsed;
  if (config.source.empty()) return "--source is required, as in --source=mds1:/trainfs";
  if (auto wrong = library::parseOptions(config.source, config.libraryOptions(), parsed);
      !wrong.empty())
    return wrong;
  if (!config.proxyUsers.empty() && !config.checksLocalUsers)
    return "proxy-user needs check-local-users";
  for (const auto& name : config.proxyUsers)
    if (!findAccount(name)) return "proxy-user: there is no user '" + name + "'";
  const auto account = findAccount(config.defaultUser);
  if (!account) return "default-user: there is no user '" + config.defaultUser + "'";
  return account->uid == 0 && !config.allowsRoot ? "default-user root needs allow-root" : "";
}

void declare(ProgramOptions& options, Config& config) {
  options.addForDaemon();
  options.add("source", config.source,
              "what to serve: HOST[:PORT][,HOST[:PORT]...]:/FSNAME[/DIRECTORY] (required)");
  options.add("listen", config.listen, "address to listen on, HOST[:PORT]; the port is 9870",
              checkListenAddress);
  options.add("trust-users-from", config.trusted,
              "also believe user.name from this ADDRESS[/BITS]; may be repeated",
              [](const std::string& text) {
                return Network::parse(text) ? "" : "must be an address or network: 10.1.0.0/16";
              });
  options.add("check-local-users", config.checksLocalUsers,
              "let a process on this node act only as the user that owns its socket");
  options.add("proxy-user", config.proxyUsers,
              "let this local user, like root, name other users; may be repeated");
  options.add("default-user", config.defaultUser, "user for requests without a believed user.name");
  options.add("allow-root", config.allowsRoot, "let requests act as root");
  options.add("read-only", config.isReadOnly, "refuse all changes");
  options.add("key", config.key, "file with a client key (default: /etc/trainfs/FSNAME.key)");
  options.add("client-options", config.clientOptions,
              "comma-separated options of libtrainfs(3), such as soft_timeout=120");
  options.add("threads", config.threads, "number of requests that are served at the same time", 1,
              1024);
  options.add("client-timeout", config.clientTimeoutSeconds,
              "seconds for which a client may pause an upload or a download", 1, 30 * 24 * 3600,
              ValueUnit::kSeconds);
  options.add("metrics-listen", config.metricsListen,
              "serve Prometheus metrics over HTTP on HOST:PORT (default: off)",
              checkMetricsAddress);
  options.checkTogether([&config] { return checkConfig(config); });
}

void fillMetrics(MetricsPage& page, const Server::Counters& counters) {
  page.counter("trainfs_gateway_requests_total", "HTTP requests", {}, counters.requests.load());
  page.counter("trainfs_gateway_failed_requests_total",
               "Requests that failed, including those for missing files", {},
               counters.failures.load());
  page.counter("trainfs_gateway_received_bytes_total", "File data that clients have uploaded", {},
               counters.bytesReceived.load());
  page.counter("trainfs_gateway_sent_bytes_total", "File data that clients have downloaded", {},
               counters.bytesSent.load());
}

int serve(ServerProcess& process, const Config& config) {
  trainfs_volume* connected = nullptr;
  if (trainfs_connect(config.source.c_str(), config.libraryOptions().c_str(), &connected) != 0)
    throw std::runtime_error(trainfs_last_error());
  const VolumeHandle volume(connected, trainfs_disconnect);
  trainfs_umask(connected, 0);  // WebHDFS clients apply their own

  HostPort at;
  parseListenAddress(config.listen, kWebHdfsPort, at);
  UserPolicy users{.defaultUser = config.defaultUser,
                   .allowsRoot = config.allowsRoot,
                   .listensOnLoopbackOnly = isLoopbackHost(at.host),
                   .hostName = ownHostName(),
                   .checksLocalUsers = config.checksLocalUsers};
  for (const auto& network : config.trusted) users.trusted.push_back(*Network::parse(network));
  for (const auto& name : config.proxyUsers)
    if (const auto account = findAccount(name)) users.proxyUids.push_back(account->uid);
  const Server server(
      {at, config.threads, std::chrono::seconds(config.clientTimeoutSeconds), users}, connected);
  const auto metrics = serveMetrics(
      config.metricsListen, [&](MetricsPage& page) { fillMetrics(page, server.counters()); });
  if (!users.listensOnLoopbackOnly)
    spdlog::warn("any host that reaches this port can act as user {}", config.defaultUser);
  if (!users.checksLocalUsers)
    spdlog::warn("every user of this node can act as any other user; set --check-local-users");

  at.port = server.port();
  const std::string status = "serving " + config.source + " at http://" + hostPortText(at);
  spdlog::info("{}", status);
  auto io = kj::setupAsyncIo();
  process.serving(status);
  process.asksToStop(io.unixEventPort).wait(io.waitScope);
  return 0;
}

}  // namespace
}  // namespace trainfs::gateway

int main(int argc, char** argv) {
  trainfs::gateway::Config config;
  trainfs::ProgramOptions options("trainfs-gateway",
                                  "Serves a trainfs file system over WebHDFS. It needs no mount.");
  trainfs::gateway::declare(options, config);
  options.addExamples(
      "  trainfs-gateway --source=mds1,mds2,mds3:/trainfs --check-local-users\n"
      "  trainfs-gateway --source=mds1:/trainfs/datasets --listen='*' --read-only\n");
  return trainfs::runServer(options, argc, argv, [&](trainfs::ServerProcess& process) {
    return trainfs::gateway::serve(process, config);
  });
}
