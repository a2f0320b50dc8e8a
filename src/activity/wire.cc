#include "activity/wire.h"

#include <algorithm>

#include "activity.capnp.h"

namespace trainfs::activity {
namespace {

constexpr uint32_t kAnyUid = UINT32_MAX;
constexpr size_t kViewRowsMax = 65536, kTextBytesMax = 16384;

capnp::Data::Reader asData(const std::string& text) {
  return kj::arrayPtr(text.data(), text.size()).asBytes();
}

std::string asText(capnp::Data::Reader data, size_t bytesMax = kTextBytesMax) {
  return {data.asChars().begin(), std::min(data.size(), bytesMax)};
}

void put(const Usage& usage, rpc::Usage::Builder out) {
  const size_t count = kCounters - std::ranges::count(usage.counters, 0);
  auto counters = out.initCounters(count);
  auto values = out.initValues(count);
  for (size_t counter = 0, next = 0; counter < kCounters; ++counter) {
    if (usage[counter] == 0) continue;
    counters.set(next, counter);
    values.set(next++, usage[counter]);
  }
}

Usage take(rpc::Usage::Reader in) {
  const auto counters = in.getCounters();
  const auto values = in.getValues();
  Usage usage;
  for (size_t i = 0; i < std::min({counters.size(), values.size(), 256U}); ++i)
    if (counters[i] < kCounters) usage[counters[i]] = values[i];
  return usage;
}

void put(const FileUse& file, rpc::FileUse::Builder out) {
  out.setInode(file.inode.value);
  out.setReadBytes(file.readBytes);
  out.setWrittenBytes(file.writtenBytes);
  out.setRequests(file.requests);
  out.setMicroseconds(file.microseconds);
  out.setSizeBytes(file.sizeBytes);
  out.setStripes(file.stripes);
  out.setChain(file.chain.value);
  out.setThreads(file.threads);
  out.setMounts(file.mounts);
  out.setShapeStripes(file.shape.stripes);
  out.setShapeChain(file.shape.chain.value);
  out.setStripeBytes(file.shape.stripeBytes);
  if (!file.shape.pool.empty()) out.setPool(asData(file.shape.pool));
  if (!file.job.empty()) out.setJob(asData(file.job));
  if (!file.path.empty()) out.setPath(asData(file.path));
}

FileUse take(rpc::FileUse::Reader in) {
  return {.inode = {in.getInode()},
          .readBytes = in.getReadBytes(),
          .writtenBytes = in.getWrittenBytes(),
          .requests = in.getRequests(),
          .microseconds = in.getMicroseconds(),
          .sizeBytes = in.getSizeBytes(),
          .stripes = in.getStripes(),
          .chain = {in.getChain()},
          .threads = in.getThreads(),
          .mounts = in.getMounts(),
          .job = asText(in.getJob(), kJobNameBytesMax),
          .path = asText(in.getPath()),
          .shape = {.stripes = in.getShapeStripes(),
                    .chain = {in.getShapeChain()},
                    .stripeBytes = in.getStripeBytes(),
                    .pool = asText(in.getPool(), kPoolNameBytesMax)}};
}

void put(const MountUse& mount, rpc::MountUse::Builder out) {
  out.setSession(mount.session);
  out.setName(asData(mount.name));
  out.setNode(asData(mount.node));
  put(mount.usage, out.initUsage());
  out.setFacts(asData(mount.facts));
  out.setIdleMilliseconds(mount.idleMilliseconds);
}

MountUse take(rpc::MountUse::Reader in) {
  return {.session = in.getSession(),
          .name = asText(in.getName()),
          .node = asText(in.getNode()),
          .usage = take(in.getUsage()),
          .facts = asText(in.getFacts(), kFactsBytesMax),
          .idleMilliseconds = in.getIdleMilliseconds()};
}

void put(const OstUse& ost, rpc::OstUse::Builder out) {
  out.setIndex(ost.index);
  put(ost.usage, out.initUsage());
}

OstUse take(rpc::OstUse::Reader in) {
  return {in.getIndex(), take(in.getUsage())};
}

void put(const Demand& demand, rpc::LimitDemand::Builder out) {
  out.setScope(static_cast<uint8_t>(demand.scope));
  out.setSubject(asData(demand.subject));
  out.setBytesPerSecond(demand.rates[kBytes]);
  out.setOperationsPerSecond(demand.rates[kOperations]);
}

// No rule matches a scope that this program does not know.
Demand take(rpc::LimitDemand::Reader in) {
  return {static_cast<Scope>(in.getScope()),
          asText(in.getSubject(), 255),
          {in.getBytesPerSecond(), in.getOperationsPerSecond()}};
}

void put(const Rates& share, rpc::LimitShare::Builder out) {
  out.setBytesPerSecond(share[kBytes]);
  out.setOperationsPerSecond(share[kOperations]);
}

Rates take(rpc::LimitShare::Reader in) {
  return {in.getBytesPerSecond(), in.getOperationsPerSecond()};
}

void put(const Loss& loss, rpc::Loss::Builder out) {
  out.setCount(loss.count);
  auto examples = out.initExamples(loss.examples.size());
  for (size_t i = 0; i < loss.examples.size(); ++i) examples.set(i, asData(loss.examples[i]));
  out.setAgeSeconds(loss.ageSeconds);
  out.setClient(asData(loss.client));
  out.setTimeSeconds(loss.timeSeconds);
}

Loss take(rpc::Loss::Reader in) {
  Loss loss{.count = in.getCount(),
            .ageSeconds = std::min(in.getAgeSeconds(), kLossShownSeconds),
            .client = asText(in.getClient()),
            .timeSeconds = in.getTimeSeconds()};
  for (const auto example : in.getExamples()) {
    if (loss.examples.size() == kLossExamplesMax) break;
    loss.examples.push_back(asText(example, kLossExampleBytesMax));
  }
  return loss;
}

void put(const JobUse& job, rpc::JobUse::Builder out);

template <typename Item, typename List>
void putAll(const std::vector<Item>& items, List out) {
  for (size_t i = 0; i < items.size(); ++i) put(items[i], out[i]);
}

template <typename List>
auto takeAll(List in, size_t most) {
  std::vector<decltype(take(in[0]))> items;
  for (size_t i = 0; i < std::min<size_t>(in.size(), most); ++i) items.push_back(take(in[i]));
  return items;
}

void put(const JobUse& job, rpc::JobUse::Builder out) {
  out.setName(asData(job.key.name));
  out.setUid(job.key.uid);
  out.setProfile(job.key.profile);
  put(job.usage, out.initUsage());
  putAll(job.files, out.initFiles(job.files.size()));
  out.setThreads(job.threads);
  out.setMounts(job.mounts);
  out.setRow(job.row);
  out.setAgeMilliseconds(job.ageMilliseconds);
  out.setIdleMilliseconds(job.idleMilliseconds);
}

std::vector<JobUse> takeJobs(capnp::List<rpc::JobUse>::Reader in, size_t most, size_t filesMax) {
  std::vector<JobUse> jobs;
  for (const auto job : in) {
    if (jobs.size() == most) break;
    jobs.push_back(
        {.key = {asText(job.getName(), kJobNameBytesMax), job.getUid(), job.getProfile()},
         .usage = take(job.getUsage()),
         .files = takeAll(job.getFiles(), filesMax),
         .threads = job.getThreads(),
         .mounts = job.getMounts(),
         .row = job.getRow(),
         .ageMilliseconds = job.getAgeMilliseconds(),
         .idleMilliseconds = job.getIdleMilliseconds()});
  }
  return jobs;
}

}  // namespace

void encode(const Report& report, capnp::AnyPointer::Builder out) {
  auto root = out.initAs<rpc::ActivityReport>();
  root.setNumber(report.number);
  put(report.usage, root.initUsage());
  putAll(report.jobs, root.initJobs(report.jobs.size()));
  putAll(report.osts, root.initOsts(report.osts.size()));
  putAll(report.demands, root.initDemands(report.demands.size()));
  root.setFacts(asData(report.facts));
  if (report.loss.count != 0) put(report.loss, root.initLoss());
}

Report decodeReport(capnp::AnyPointer::Reader in) {
  const auto root = in.getAs<rpc::ActivityReport>();
  Report report{.number = root.getNumber(),
                .usage = take(root.getUsage()),
                .jobs = takeJobs(root.getJobs(), kJobsPerReportMax, kFilesPerJobMax),
                .osts = takeAll(root.getOsts(), kOstsPerReportMax),
                .demands = takeAll(root.getDemands(), kDemandsPerReportMax),
                .facts = asText(root.getFacts(), kFactsBytesMax),
                .loss = take(root.getLoss())};
  for (auto& job : report.jobs)
    for (auto& file : job.files) file.job = file.path = {};
  return report;
}

void encode(const Reply& reply, capnp::AnyPointer::Builder out) {
  auto root = out.initAs<rpc::ActivityReply>();
  root.setIntervalMilliseconds(reply.intervalMilliseconds);
  root.setClockMilliseconds(reply.clockMilliseconds);
  putAll(reply.shares, root.initShares(reply.shares.size()));
}

Reply decodeReply(capnp::AnyPointer::Reader in) {
  const auto root = in.getAs<rpc::ActivityReply>();
  return {root.getIntervalMilliseconds(), root.getClockMilliseconds(),
          takeAll(root.getShares(), kDemandsPerReportMax)};
}

void encode(const Query& query, capnp::AnyPointer::Builder out) {
  auto root = out.initAs<rpc::ActivityQuery>();
  root.setParts(query.parts);
  root.setJob(asData(query.job));
  root.setProfile(query.profile);
  root.setUid(query.uid.value_or(kAnyUid));
}

Query decodeQuery(capnp::AnyPointer::Reader in) {
  const auto root = in.getAs<rpc::ActivityQuery>();
  Query query{root.getParts(), asText(root.getJob(), kJobNameBytesMax), root.getProfile()};
  if (root.getUid() != kAnyUid) query.uid = root.getUid();
  return query;
}

void encode(const View& view, capnp::AnyPointer::Builder out) {
  auto root = out.initAs<rpc::ActivityView>();
  root.setEpoch(view.epoch);
  root.setUptimeMilliseconds(view.uptimeMilliseconds);
  root.setIntervalMilliseconds(view.intervalMilliseconds);
  root.setComplete(view.complete);
  put(view.total, root.initTotal());
  putAll(view.jobs, root.initJobs(view.jobs.size()));
  putAll(view.mounts, root.initMounts(view.mounts.size()));
  putAll(view.osts, root.initOsts(view.osts.size()));
  putAll(view.files, root.initFiles(view.files.size()));
  root.setFileWindowMilliseconds(view.fileWindowMilliseconds);
  putAll(view.losses, root.initLosses(view.losses.size()));
  putAll(view.abandoned, root.initAbandoned(view.abandoned.size()));
}

View decodeView(capnp::AnyPointer::Reader in) {
  const auto root = in.getAs<rpc::ActivityView>();
  return {.epoch = root.getEpoch(),
          .uptimeMilliseconds = root.getUptimeMilliseconds(),
          .intervalMilliseconds = std::max(root.getIntervalMilliseconds(), 1U),
          .complete = root.getComplete(),
          .total = take(root.getTotal()),
          .jobs = takeJobs(root.getJobs(), kViewRowsMax, 256),
          .mounts = takeAll(root.getMounts(), kViewRowsMax),
          .osts = takeAll(root.getOsts(), kViewRowsMax),
          .files = takeAll(root.getFiles(), kViewRowsMax),
          .fileWindowMilliseconds = root.getFileWindowMilliseconds(),
          .losses = takeAll(root.getLosses(), kLossesPerViewMax),
          .abandoned = takeAll(root.getAbandoned(), kLossesPerViewMax)};
}

}  // namespace trainfs::activity
