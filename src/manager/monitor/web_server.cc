#include "manager/monitor/web_server.h"

#include <civetweb.h>
#include <spdlog/spdlog.h>

#include <exception>

#include "admin/output/html.h"
#include "manager/monitor/web_access.h"
#include "trainfs/process/metrics.h"

namespace trainfs::manager {
namespace {

constexpr const char* kPlainText = "text/plain";

int respond(mg_connection* connection, int status, const char* type, const std::string& body,
            const char* moreHeaders = "") {
  std::string text = fmt::format(
      "HTTP/1.1 {} {}\r\nContent-Type: {}; charset=utf-8\r\nContent-Length: {}\r\n"
      "Content-Security-Policy: {}; frame-ancestors 'none'\r\nX-Content-Type-Options: nosniff\r\n"
      "Cache-Control: no-store\r\nConnection: close\r\n{}\r\n",
      status, mg_get_response_code_text(connection, status), type, body.size(),
      tfs::kContentSecurityPolicy, moreHeaders);
  if (std::string_view(mg_get_request_info(connection)->request_method) != "HEAD") text += body;
  mg_write(connection, text.data(), text.size());
  return status;
}

}  // namespace

WebServer::WebServer(const std::string& at, std::string token, Content content)
    : token_(std::move(token)),
      content_(std::move(content)),
      listener_(civetwebOptions(at), callbacks(), this, "cannot serve the web page on " + at) {}

mg_callbacks WebServer::callbacks() {
  mg_callbacks callbacks{};
  callbacks.begin_request = [](mg_connection* connection) {
    try {
      return HttpListener::ownerOf<const WebServer>(connection).answer(connection);
    } catch (const std::exception& error) {
      spdlog::error("cannot make the web page: {}", error.what());
      return respond(connection, 500, kPlainText, "The page has failed; see the manager's log.\n");
    }
  };
  return callbacks;
}

int WebServer::answer(mg_connection* connection) const {
  const auto header = [connection](const char* name) -> std::string_view {
    const char* value = mg_get_header(connection, name);
    return value != nullptr ? value : "";
  };
  const WebAccess access = checkWebAccess(token_, header("Host"), header("Authorization"));
  if (access == WebAccess::kWrongHost)
    return respond(
        connection, 403, kPlainText,
        "Use the host name localhost. Any other name needs the option web-token-file.\n");
  if (access == WebAccess::kNeedsToken)
    return respond(connection, 401, kPlainText,
                   "Give the manager's token as the password, with any user name.\n",
                   "WWW-Authenticate: Basic realm=\"trainfs: the password is the token\"\r\n");
  const mg_request_info& request = *mg_get_request_info(connection);
  const std::string_view method = request.request_method;
  const std::string_view path = request.local_uri != nullptr ? request.local_uri : "";
  if (method != "GET" && method != "HEAD")
    return respond(connection, 405, kPlainText, "The page is read-only.\n", "Allow: GET, HEAD\r\n");
  if (path == "/") return respond(connection, 200, "text/html", content_.page());
  if (path == "/status.json") return respond(connection, 200, "application/json", content_.json());
  return respond(connection, 404, kPlainText, "There are only / and /status.json.\n");
}

}  // namespace trainfs::manager
