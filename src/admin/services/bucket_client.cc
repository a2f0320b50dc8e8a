#include "admin/services/bucket_client.h"

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "admin/cluster/call_leader.h"
#include "manager.capnp.h"

namespace trainfs::tfs {
namespace {

void addBucketQueue(rpc::bucket::Status::Queue::Reader queue, BucketActivity& sum) {
  sum.queued += queue.getQueued();
  sum.running += queue.getRunning();
  sum.blockedFiles += queue.getBlockedFiles();
  sum.failures += queue.getFailures();
  sum.longestWaitSeconds = std::max(sum.longestWaitSeconds, queue.getLongestWaitSeconds());
  if (queue.getLastCorruptionSeconds() > sum.lastCorruptionSeconds) {
    sum.lastCorruptionSeconds = queue.getLastCorruptionSeconds();
    sum.lastCorruption = queue.getLastCorruption().cStr();
  }
  if (queue.getLastFailureSeconds() <= sum.lastFailureSeconds) return;
  sum.lastFailureSeconds = queue.getLastFailureSeconds();
  sum.lastFailure = queue.getLastFailure().cStr();
}

std::vector<LinkedBucket*> linksOnMdt(BucketSurvey& survey, uint32_t mdt) {
  std::vector<LinkedBucket*> links;
  for (LinkedBucket& link : survey.links)
    if (link.directory.birthMdt() == mdt) links.push_back(&link);
  return links;
}

}  // namespace

std::string encodeBucketRequest(const FillBucketRequest& fill) {
  capnp::MallocMessageBuilder message;
  fill(message.initRoot<rpc::bucket::Request>());
  return encodeBucketMessage(message);
}

std::string BucketReply::errorText() const {
  if (const auto text = get().getMessage(); text.size() != 0) return text.cStr();
  if (error_ == EOPNOTSUPP) return "buckets need feature level 13; run 'tfs upgrade' first";
  if (error_ == ENOTTY) return "not on a trainfs file system, or the mount's client is too old";
  return std::strerror(error_);
}

void BucketSurvey::add(uint16_t mdt, rpc::bucket::Reply::Reader reply) {
  for (const auto link : reply.getLinks()) {
    links.push_back({.bucket = link.getBucket().cStr(),
                     .directory = {link.getDirectory()},
                     .source = link.getSource().cStr(),
                     .endpoint = link.getEndpoint().cStr(),
                     .versioned = link.getVersioned(),
                     .refreshedSeconds = link.getRefreshedSeconds(),
                     .conflicts = link.getConflicts(),
                     .skipped = link.getSkipped()});
    buckets.try_emplace(links.back().bucket);
  }
  const auto status = reply.getStatus();
  leadingSeconds[mdt] = status.getLeadingSeconds();
  for (const auto agent : status.getAgents()) {
    for (const auto offer : agent.getOffers()) {
      BucketActivity& bucket = buckets[offer.getBucket().cStr()];
      if (std::string& problem = bucket.agents[agent.getName().cStr()]; problem.empty())
        problem = offer.getProblem().cStr();
      if (std::ranges::count(bucket.servedMdts, mdt) == 0) bucket.servedMdts.push_back(mdt);
    }
  }
  for (const auto queue : status.getQueues()) {
    const std::string name = queue.getBucket().cStr();
    if (name.empty()) unassignedExports += queue.getQueued() + queue.getRunning();
    // The MDS does not know the bucket of a new file, so those failures get the empty name.
    if (!name.empty() || queue.getFailures() != 0) addBucketQueue(queue, buckets[name]);
  }
}

const LinkedBucket* BucketSurvey::linkOf(const std::string& bucket) const {
  const auto found = std::ranges::find(links, bucket, &LinkedBucket::bucket);
  return found == links.end() ? nullptr : &*found;
}

Failure surveyBuckets(const Mount& mdt, BucketSurvey& survey) {
  const auto call = [&](MdsConnection& connection) {
    auto service = openService(connection, connection.mds().managerServiceRequest(),
                               "query the status of buckets")
                       .getService()
                       .castAs<rpc::ManagerService>();
    // The call can be repeated, so it changes `survey` only at its end.
    BucketSurvey extended = survey;
    const auto status = connection.call(service.bucketStatusRequest());
    const auto bytes = status.getReply().asChars();
    extended.add(mdt.mdt, BucketReply(0, {bytes.begin(), bytes.size()}).get());
    if (const auto links = linksOnMdt(extended, mdt.mdt); !links.empty()) {
      auto request = service.bucketStatusRequest();
      auto directories = request.initDirectories(links.size());
      for (size_t i = 0; i < links.size(); ++i) directories.set(i, links[i]->directory.value);
      const auto checked = connection.call(request);
      for (const uint64_t removed : checked.getRemoved())
        for (LinkedBucket* link : links) link->isRemoved |= link->directory.value == removed;
    }
    survey = std::move(extended);
    return Failure();
  };
  return callLeader(mdt, call, {.tooOld = "the MDS is too old for buckets"});
}

}  // namespace trainfs::tfs
