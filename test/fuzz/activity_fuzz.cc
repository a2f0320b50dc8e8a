// What monitoring parses: reports and views, limits, files of /proc, host counters, HTTP headers
// and configuration for a bundle. Nothing crashes, and every result stays within its bounds.
#include <capnp/message.h>
#include <capnp/serialize.h>

#include <algorithm>

#include "activity/loss_notices.h"
#include "activity/wire.h"
#include "client/activity/job_lookup.h"
#include "manager/monitor/alert_delivery.h"
#include "manager/monitor/web_access.h"
#include "mds/server/activity/activity_table.h"
#include "mds/server/activity/limit_shares.h"
#include "target.h"
#include "tfs/doctor/bundle.h"
#include "tfs/doctor/host_load.h"

using namespace trainfs;
using namespace trainfs::activity;
using fuzz::require;

namespace {

void useMessage(std::string_view input) {
  auto words = kj::heapArray<capnp::word>(input.size() / sizeof(capnp::word));
  std::copy_n(input.begin(), words.asChars().size(), words.asChars().begin());
  capnp::FlatArrayMessageReader message(words, {.traversalLimitInWords = 1 << 16});
  const auto root = message.getRoot<capnp::AnyPointer>();
  const Report report = decodeReport(root);
  require(report.jobs.size() <= kJobsPerReportMax);
  mds::ActivityTable table(1, [](uint64_t) { return true; });
  table.add({}, report, 0);
  capnp::MallocMessageBuilder again;
  encode(table.view({~0U}, {}, 2000), again.getRoot<capnp::AnyPointer>());
  require(decodeView(again.getRoot<capnp::AnyPointer>().asReader()).total == report.usage);
  mds::LimitShares shares;
  shares.setRules({{Scope::kJob, "*", {1000, 1000}}});
  uint64_t session = 0;
  for (const auto& demand : report.demands)
    require(shares.share(++session, demand, 0, 1)[kBytes] <= 1000);
  require(decodeLossNotices(root).value_or(LossNotices()).size() <= kLossNoticesMax);
  decodeQuery(root);
  decodeReply(root);
  decodeView(root);
}

void useText(const std::string& input) {
  const std::string first = input.substr(0, input.size() / 2), second = input.substr(first.size());
  const ClusterConfig config{.parameters = {{first, 1 << 20}}};
  if (checkLimitParameter({}, first, 1 << 20).empty()) require(limitRules(config).size() == 1);
  limitOf({{Scope::kJob, first.substr(0, kPatternBytesMax), {1, 1}}}, Scope::kJob,
          second.substr(0, 255));
  const auto job = client::jobOfProcess({first, [&](const char*) { return std::string(second); }},
                                        1000, {"RUN"});
  require(!job || job->name.size() <= kJobNameBytesMax);
  require(tfs::loadBetween(tfs::parseHostValues(first), tfs::parseHostValues(second))
              .cpuBusy.value_or(0) <= 1);
  manager::checkWebAccess("", first, "");
  manager::checkWebAccess("0123456789abcdef", "", input);
  const manager::AlertReceiver receiver{.destination = "http://" + second + "/s3cret"};
  require(manager::judgeResponse(receiver, input).reply.size() < 1000);
  require(manager::judgeResponse(receiver, "HTTP/1.1 " + first).reply.size() < 1000);
  tfs::withoutSecrets(input);
}

}  // namespace

std::vector<std::string> fuzz::seeds() {
  Report report{.jobs = {{.key = {"job", 1, 2}, .files = {{.inode = {3}, .readBytes = 4}}}},
                .osts = {{1}},
                .demands = {{Scope::kJob, "job", {kWantsMore, 5}}}};
  report.usage[kReads] = 1;
  capnp::MallocMessageBuilder message;
  encode(report, message.getRoot<capnp::AnyPointer>());
  const auto words = capnp::messageToFlatArray(message);
  std::vector<std::string> seeds = {{words.asChars().begin(), words.asChars().size()}};
  for (const std::string half :
       {"limit.job.bytes.a*?", "SLURM_JOB_ID=1", "TRAINFS_PROFILE=ab", "/kubepods/pod1_a",
        "/slurm/job_1/", "host uptime_us 1\nhost cpu.busy_ticks 2\nhost net.rx_bytes.lo 3\n",
        "[::1]:80", "Basic eDphYg==", "token = [\n]\n-----BEGIN\n-----END\n"})
    seeds.push_back(half + half);
  return seeds;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  useText(std::string(fuzz::text(data, size)));
  try {
    useMessage(fuzz::text(data, size));
  } catch (const kj::Exception&) {
    return 0;  // it is malformed
  }
  return 0;
}
