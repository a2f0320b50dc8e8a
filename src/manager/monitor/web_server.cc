#include "manager/monitor/web_server.h"

#include <utility>

#include "admin/output/html.h"
#include "manager/monitor/web_access.h"

namespace trainfs::manager {
namespace {

HttpListener::Reply webReply(unsigned status, std::string body,
                             const std::string& type = "text/plain") {
  return {status,
          std::move(body),
          {{"Content-Type", type + "; charset=utf-8"},
           {"Content-Security-Policy",
            std::string(tfs::kContentSecurityPolicy) + "; frame-ancestors 'none'"},
           {"X-Content-Type-Options", "nosniff"},
           {"Cache-Control", "no-store"}}};
}

}  // namespace

WebServer::WebServer(const std::string& at, std::string token, Content content)
    : token_(std::move(token)),
      content_(std::move(content)),
      listener_(at, "cannot serve the web page",
                [this](const HttpListener::Request& request) { return answer(request); }) {}

HttpListener::Reply WebServer::answer(const HttpListener::Request& request) const {
  const WebAccess access =
      checkWebAccess(token_, request.header("Host"), request.header("Authorization"));
  if (access == WebAccess::kWrongHost)
    return webReply(
        403, "Use the host name localhost. Any other name needs the option web-token-file.\n");
  if (access == WebAccess::kNeedsToken) {
    auto reply = webReply(401, "Give the manager's token as the password, with any user name.\n");
    reply.headers["WWW-Authenticate"] = R"(Basic realm="trainfs: the password is the token")";
    return reply;
  }
  if (request.method != "GET" && request.method != "HEAD") {
    auto reply = webReply(405, "The page is read-only.\n");
    reply.headers["Allow"] = "GET, HEAD";
    return reply;
  }
  if (request.path == "/") return webReply(200, content_.page(), "text/html");
  if (request.path == "/status.json") return webReply(200, content_.json(), "application/json");
  return webReply(404, "There are only / and /status.json.\n");
}

}  // namespace trainfs::manager
