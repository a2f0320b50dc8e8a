#include "tfs/quota/project_options.h"

#include <climits>

#include "tfs/cli/command.h"
#include "admin/services/quota_owner.h"

namespace trainfs::tfs {
namespace {

constexpr option kProjectOptions[] = {
    {"print0", no_argument, nullptr, '0'},     {"check", no_argument, nullptr, 'c'},
    {"clear", no_argument, nullptr, 'C'},      {"directory", no_argument, nullptr, 'd'},
    {"keep", no_argument, nullptr, 'k'},       {"proj-inherit", required_argument, nullptr, 'p'},
    {"recursive", no_argument, nullptr, 'r'},  {"set-inherit", no_argument, nullptr, 's'},
    {"inherit", no_argument, nullptr, 's'},    {"json", no_argument, nullptr, kLongJson},
    {"help", no_argument, nullptr, kLongHelp}, {nullptr, 0, nullptr, 0}};
constexpr const char* kProjectLetters = ":0cCdhkp:rs";

struct Given {
  bool check = false, clear = false, directory = false, recursive = false;
};

std::string takeProject(const std::string& text, ProjectRequest& request) {
  request.project = parseOwnerId(QuotaKind::kProject, text);
  if (request.project) return {};
  return "unknown project '" + text + "': expected a number or a name from /etc/projid";
}

std::string takeProjectOption(int option, const OptionReader& reader, ProjectRequest& request,
                              Given& given) {
  switch (option) {
    case '0':
      request.nul = true;
      return {};
    case 'c':
      given.check = true;
      return {};
    case 'C':
      given.clear = true;
      return {};
    case 'd':
      given.directory = true;
      return {};
    case 'k':
      request.keep = true;
      return {};
    case 'p':
      return takeProject(reader.argument(), request);
    case 'r':
      given.recursive = true;
      return {};
    case 's':
      request.inherit = true;
      return {};
    case kLongJson:
      request.json = true;
      return {};
    default:
      request.help = true;
      return {};
  }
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
  OptionReader reader(argc, argv, kProjectLetters, kProjectOptions);
  for (int option; (option = reader.next()) != -1;) {
    bool wrong = option == '?' || option == ':';
    request.error =
        wrong ? reader.complaint(option) : takeProjectOption(option, reader, request, given);
    if (request.help || !request.error.empty()) return request;
  }
  if (given.check)
    request.action = ProjectRequest::kCheck;
  else if (given.clear)
    request.action = ProjectRequest::kClear;
  else if (request.project || request.inherit)
    request.action = ProjectRequest::kSet;
  if (given.recursive) request.depthMax = UINT_MAX;
  if (given.directory) request.depthMax = 0;
  request.paths.assign(argv + reader.firstPositional(), argv + argc);
  request.error = contradiction(request, given);
  if (request.error.empty() && request.paths.empty()) request.error = "PATH must be specified";
  return request;
}

}  // namespace trainfs::tfs
