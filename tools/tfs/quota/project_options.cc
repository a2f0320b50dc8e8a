#include "tfs/quota/project_options.h"

#include <climits>

#include "admin/services/quota_owner.h"

namespace trainfs::tfs {
namespace {

struct Given {
  bool check = false, clear = false, directory = false, recursive = false;
};

std::string takeProject(const std::string& text, ProjectRequest& request) {
  request.project = parseOwnerId(QuotaKind::kProject, text);
  if (request.project) return {};
  return "unknown project '" + text + "': expected a number or a name from /etc/projid";
}

// What does not go together.
std::string contradiction(const ProjectRequest& request, const Given& given) {
  if (given.check + given.clear + request.inherit > 1)
    return "-c, -C and -s are mutually exclusive";
  if (request.nul && !given.check) return "-0 requires -c";
  if (request.keep && !given.clear) return "-k requires -C";
  if (request.project && given.clear) return "-p cannot be used with -C, which sets project 0";
  bool prints = request.action == ProjectRequest::kList || given.check;
  if (request.json && !prints) return "--json can be used only when listing or with -c";
  return {};
}

}  // namespace

ProjectRequest parseProject(int argc, char** argv) {
  ProjectRequest request;
  Given given;
  const OptionTable table = {
      {"print0", '0', request.nul},
      {"check", 'c', given.check},
      {"clear", 'C', given.clear},
      {"directory", 'd', given.directory},
      {"keep", 'k', request.keep},
      {"proj-inherit", 'p', [&](const char* text) { return takeProject(text, request); }},
      {"recursive", 'r', given.recursive},
      {"set-inherit inherit", 's', request.inherit},
      {"json", 0, request.json}};
  request.paths = request.parse(argc, argv, table);
  if (request.hasStopped()) return request;
  if (given.check)
    request.action = ProjectRequest::kCheck;
  else if (given.clear)
    request.action = ProjectRequest::kClear;
  else if (request.project || request.inherit)
    request.action = ProjectRequest::kSet;
  if (given.recursive) request.depthMax = UINT_MAX;
  if (given.directory) request.depthMax = 0;
  request.error = contradiction(request, given);
  if (request.error.empty() && request.paths.empty()) request.error = "PATH must be specified";
  return request;
}

}  // namespace trainfs::tfs
