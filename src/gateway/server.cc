#include "gateway/server.h"

#include <civetweb.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <array>

#include "trainfs/process/metrics.h"

namespace trainfs::gateway {
namespace {

struct Route {
  std::string_view operation, method;
  void (*perform)(const Context&);
};
constexpr auto kRoutes = std::to_array<Route>({
    {"OPEN", "GET", openFile},
    {"GETFILESTATUS", "GET", getFileStatus},
    {"LISTSTATUS", "GET", listStatus},
    {"GETCONTENTSUMMARY", "GET", getContentSummary},
    {"GETFILEBLOCKLOCATIONS", "GET", getBlockLocations},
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

// Request decodes the URL, because civetweb would cut it at an encoded NUL byte.
std::vector<std::string> listenerOptions(const ServerConfig& config) {
  return {"listening_ports",    civetwebOptions(config.listen).at(1),  //
          "num_threads",        std::to_string(config.threads),        //
          "listen_backlog",     "4096",                                //
          "request_timeout_ms", "60000",                               //
          "max_request_size",   "65536",                               //
          "enable_keep_alive",  "no",                                  //
          "tcp_nodelay",        "1",                                   //
          "decode_url",         "no"};
}

}  // namespace

Server::Server(ServerConfig config, trainfs_volume* volume)
    : config_(std::move(config)),
      volume_(volume),
      listener_(listenerOptions(config_), callbacks(), this, "cannot listen on " + config_.listen) {
}

mg_callbacks Server::callbacks() {
  mg_callbacks callbacks{};
  callbacks.begin_request = [](mg_connection* connection) {
    return HttpListener::ownerOf<Server>(connection).answer(connection);
  };
  callbacks.log_message = [](const mg_connection*, const char* message) {
    spdlog::debug("{}", message);
    return 1;
  };
  return callbacks;
}

void Server::perform(HttpExchange& http) {
  // Otherwise any web page could act through the browser of a user on a trusted node.
  const std::string site = http.header("Sec-Fetch-Site");
  if (!http.header("Origin").empty() || (!site.empty() && site != "none" && site != "same-origin"))
    throw accessDenied("The gateway does not serve requests from web pages");
  const Request request(http.target(), http.query());
  const Route& route = routeOf(request.operation(), http.method());
  const auto user = request.text(request.text("doas") ? "doas" : "user.name");
  const UserVolume volume(volume_,
                          chooseAccount(config_.users, {http.peer(), http.header("Host"), user}));
  route.perform({http, request, volume, appends_});
}

int Server::answer(mg_connection* connection) {
  HttpExchange http(connection);
  ++counters_.requests;
  std::string failure;
  try {
    perform(http);
  } catch (const RemoteError& error) {
    failure = error.what();
    if (std::string_view(error.javaClass) == "java.io.IOException") spdlog::warn("{}", failure);
    http.fail(error);
  } catch (const std::exception& error) {
    failure = error.what();
    spdlog::error("cannot serve {}: {}", http.target(), failure);
    http.fail({500, "java.lang.RuntimeException", failure});
  }
  counters_.failures += failure.empty() ? 0 : 1;
  counters_.bytesReceived += http.bytesReceived();
  counters_.bytesSent += http.bytesSent();
  spdlog::debug("{} {} {}?{}: {} {}", http.peer(), http.method(), http.target(), http.query(),
                http.status(), failure);
  return std::max(http.status(), 1);
}

}  // namespace trainfs::gateway
