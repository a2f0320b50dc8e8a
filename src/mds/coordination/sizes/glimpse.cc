#include "mds/coordination/sizes/glimpse.h"

#include <algorithm>
#include <map>

#include "mds/replica/net/wire.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "striping/size_rule.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::mds {

void mergeTruth(Node& node, const FileTruth& truth) {
  auto& attributes = node.attributes;
  attributes.sizeBytes = std::max(attributes.sizeBytes, truth.sizeBytes);
  if (truth.usedBytes != 0) attributes.usedBytes = truth.usedBytes;
  // A time set by utimes() after the last write stands.
  if (truth.mtime > attributes.setAt || (truth.byWriters && truth.mtime != Time{}))
    noteWritten(attributes, truth.mtime);
  if (truth.exists.empty()) return;
  auto layout = node.layout();
  for (auto [component, stripe] : truth.exists) {
    if (component >= layout.components.size()) continue;
    auto& exists = layout.components[component].exists;
    if (stripe < exists.size()) exists[stripe] = true;
  }
  node.layoutRecord = striping::encodeLayout(layout);
}

kj::Promise<FileTruth> Glimpse::ask(InodeId inode, Layout layout, kj::TimePoint deadline) {
  if (layout.isEncoded()) co_return FileTruth{};
  std::map<uint32_t, std::vector<ObjectId>> byChain;
  for (auto& placed : striping::objectsOf(inode, layout, false))
    byChain[placed.chain.value].push_back(placed.object);

  auto answers = kj::heapArrayBuilder<kj::Promise<std::vector<Found>>>(byChain.size());
  for (auto& [chain, objects] : byChain)
    answers.add(askChain({chain}, std::move(objects), deadline));

  FileTruth truth;
  std::vector<striping::ObjectSize> sizes;
  for (auto& answer : co_await kj::joinPromisesFailFast(answers.finish())) {
    for (auto& found : answer) {
      if (!found.exists && found.error == 0) continue;
      auto [component, stripe] = std::pair(found.object.component, found.object.stripe);
      // One that cannot be looked at has been there: to read it must be an error, never zeros.
      truth.exists.emplace_back(component, stripe);
      if (found.error != 0) {
        truth.error = found.error;
        continue;
      }
      sizes.push_back({component, stripe, found.sizeBytes});
      truth.usedBytes += found.usedBytes;
      if (found.mtime > truth.mtime) truth.mtime = found.mtime;
    }
  }
  truth.sizeBytes = striping::fileSize(layout, sizes);
  co_return truth;
}

kj::Promise<std::optional<FileTruth>> Glimpse::askWriters(
    InodeId inode, std::vector<std::shared_ptr<Session>> writers) {
  auto answers =
      kj::heapArrayBuilder<kj::Promise<capnp::Response<rpc::ClientCallback::WrittenResults>>>(
          writers.size());
  for (auto& writer : writers) {
    auto request = KJ_UNWRAP_OR(writer->callback, co_return std::nullopt).writtenRequest();
    request.setInode(inode.value);
    answers.add(timer_.timeoutAfter(kWriterPatience, request.send()));
  }
  FileTruth truth{.byWriters = true};
  striping::MergedWrites writes;
  try {
    for (auto& answer : co_await kj::joinPromisesFailFast(answers.finish())) {
      auto report = wire::decodeReport(answer.getReport());
      if (!report) co_return std::nullopt;
      writes.add(*report);
      if (!report->exists.empty() && report->generation != 0)
        truth.generation = std::min(truth.generation, report->generation);
      truth.exists.insert(truth.exists.end(), report->exists.begin(), report->exists.end());
    }
  } catch (const kj::Exception&) {
    co_return std::nullopt;  // the OSTs know, too
  }
  const auto& merged = writes.report();
  truth.sizeBytes = merged.sizeBytes;
  truth.usedBytes = merged.usedBytes;
  truth.mtime = merged.mtime;
  truth.settings = merged.settings;
  truth.overtaken = merged.overtaken;
  co_return truth;
}

kj::Promise<std::vector<Glimpse::Found>> Glimpse::askChain(ChainId chain,
                                                           std::vector<ObjectId> objects,
                                                           kj::TimePoint deadline) {
  for (;;) {
    // Any of them may have had data, so reading them must fail instead of returning zeros.
    if (isChainLost(osts_, chain)) {
      std::vector<Found> lost;
      for (auto& object : objects) lost.push_back({.object = object, .exists = true});
      co_return lost;
    }
    requireUp(chain);
    if (const auto head = headOf(osts_, chain)) {
      try {
        auto call = whileHead(osts_, *head, stat(controlOf(osts_, *head), objects, *head));
        co_return co_await timer_.timeoutAfter(options_.ostTerm, kj::mv(call));
      } catch (const kj::Exception&) {
        requireUp(chain);
      }
    }
    if (timer_.now() >= deadline) {
      const auto where = describeChain(chain);
      kj::throwFatalException(KJ_EXCEPTION(
          OVERLOADED, "an OST that holds part of the file does not respond", where));
    }
    co_await headChanged(osts_, chain).exclusiveJoin(timer_.afterDelay(options_.retryDelay));
  }
}

void Glimpse::requireUp(ChainId chain) const {
  if (!isChainDown(osts_, chain)) return;
  const auto where = describeChain(chain);
  kj::throwFatalException(
      KJ_EXCEPTION(OVERLOADED, "an OST that holds part of the file is down", where));
}

kj::Promise<void> Glimpse::failWhenDown(Layout layout) {
  for (;;) {
    for (auto& component : layout.components)
      for (auto chain : component.chains)
        if (!isParityGroup(chain)) requireUp(chain);
    co_await timer_.afterDelay(options_.retryDelay);
  }
}

kj::Promise<std::vector<Glimpse::Found>> Glimpse::stat(rpc::OssControl::Client control,
                                                       const std::vector<ObjectId>& objects,
                                                       ChainHead head) {
  std::vector<Found> found;
  for (size_t begin = 0; begin < objects.size(); begin += kStatObjectsMax) {
    size_t count = std::min(kStatObjectsMax, objects.size() - begin);
    auto request = control.statRequest();
    head.address(request);
    auto list = request.initObjects(count);
    for (size_t i = 0; i < count; ++i) {
      auto id = encodeObjectId(objects[begin + i]);
      list.set(i, kj::arrayPtr(id.data(), id.size()));
    }
    auto response = co_await request.send();
    const auto results = response.getResults();
    KJ_REQUIRE(results.size() == count, "OST reply has the wrong number of objects");
    for (size_t i = 0; i < count; ++i) {
      auto stat = results[i];
      found.push_back({objects[begin + i],
                       stat.getError(),
                       stat.getExists(),
                       stat.getSizeBytes(),
                       stat.getUsedBytes(),
                       {stat.getMtimeSeconds(), stat.getMtimeNanoseconds()},
                       stat.getUnsealed(),
                       stat.getLost()});
    }
  }
  co_return found;
}

}  // namespace trainfs::mds
