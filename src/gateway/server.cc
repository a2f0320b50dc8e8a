#include "gateway/server.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <array>

#include "gateway/peer.h"

namespace trainfs::gateway {
namespace {

struct Route {
  std::string_view operation, method;
  void (*perform)(const Context&);
};
constexpr auto kRoutes = std::to_array<Route>({
    {"OPEN", "GET", openFile},
    {"GETFILECHECKSUM", "GET", getFileChecksum},
    {"GETFILESTATUS", "GET", getFileStatus},
    {"GETFILELINKSTATUS", "GET", getFileStatus},
    {"LISTSTATUS", "GET", listStatus},
    {"LISTSTATUS_BATCH", "GET", listStatusBatch},
    {"GETCONTENTSUMMARY", "GET", getContentSummary},
    {"GETFILEBLOCKLOCATIONS", "GET", getBlockLocations},
    {"GET_BLOCK_LOCATIONS", "GET", getLocatedBlocks},
    {"GETQUOTAUSAGE", "GET", getQuotaUsage},
    {"GETSTATUS", "GET", getSpace},
    {"GETSERVERDEFAULTS", "GET", getServerDefaults},
    {"GETTRASHROOT", "GET", getTrashRoot},
    {"GETHOMEDIRECTORY", "GET", getHomeDirectory},
    {"CHECKACCESS", "GET", checkAccess},
    {"CREATE", "PUT", createFile},
    {"MKDIRS", "PUT", makeDirectories},
    {"RENAME", "PUT", renamePath},
    {"SETPERMISSION", "PUT", setPermission},
    {"SETOWNER", "PUT", setOwner},
    {"SETTIMES", "PUT", setTimes},
    {"SETREPLICATION", "PUT", setReplication},
    {"APPEND", "POST", appendToFile},
    {"TRUNCATE", "POST", truncateFile},
    {"DELETE", "DELETE", deletePath},
});

const Route& routeOf(const std::string& operation, std::string_view method) {
  if (operation.empty()) throw invalidArgument("The parameter \"op\" is missing");
  const auto* route = std::ranges::find(kRoutes, operation, &Route::operation);
  if (route == kRoutes.end())
    throw RemoteError(400, "java.lang.UnsupportedOperationException",
                      operation + " is not supported; trainfs-gateway(8) lists the operations");
  if (route->method != method)
    throw invalidArgument(operation + " needs the method " + std::string(route->method));
  return *route;
}

}  // namespace

Server::Server(ServerConfig config, trainfs_volume* volume)
    : config_(std::move(config)),
      volume_(volume),
      listener_(config_.listen, config_.threads, config_.clientTimeout,
                {.perform = [this](HttpExchange& http) { perform(http); },
                 .ended = [this](const HttpExchange& http) { count(http); }}) {}

void Server::perform(HttpExchange& http) {
  // Otherwise any web page could act through the browser of a user on a trusted node.
  const std::string site = http.header("Sec-Fetch-Site");
  if (!http.header("Origin").empty() || (!site.empty() && site != "none" && site != "same-origin"))
    throw accessDenied("The gateway does not serve requests from web pages");
  Request request(http.target(), http.query());
  if (request.operation().empty() && http.query().find("?op=") != std::string_view::npos)
    throw invalidArgument(
        "The path has a '?' that is not encoded. Java sends it for a character that its locale "
        "lacks; use a UTF-8 locale or -Dfile.encoding=UTF-8");
  const Route& route = routeOf(request.operation(), http.method());
  const Claim claim{.peer = http.peer(),
                    .host = http.header("Host"),
                    .user = request.text(request.text("doas") ? "doas" : "user.name"),
                    .localUid = [&http] { return localPeerUid(http.socket()); }};
  UserVolume volume(volume_, chooseAccount(config_.users, claim));
  const auto kept =
      std::make_shared<std::pair<Request, UserVolume>>(std::move(request), std::move(volume));
  http.keep(kept);
  route.perform({http, kept->first, kept->second, appends_});
}

void Server::count(const HttpExchange& http) {
  ++counters_.requests;
  counters_.failures += http.failure().empty() ? 0 : 1;
  counters_.bytesReceived += http.bytesReceived();
  counters_.bytesSent += http.bytesSent();
  spdlog::debug("{} {} {}?{}: {} {}", http.peer(), http.method(), http.target(), http.query(),
                http.status(), http.failure());
}

}  // namespace trainfs::gateway
