#include "chain_sim/mdt.h"

#include <algorithm>
#include <utility>

#include "chain_sim/server.h"

namespace trainfs::chain_sim {

namespace {

constexpr std::array kReportNames = {"activate", "resigned", "resynced", "unreachable",
                                     "interrupted"};

}  // namespace

std::string describe(const ChainRow& row) {
  std::string result = text("chain %u, epoch %u%s:", numberOf(row.id), row.epoch,
                            row.activated ? " (activated)" : "");
  for (const auto& member : row.members)
    result += text(" %u %s%s%s%s%s;", member.ost, trainfs::nameOf(member.state),
                   member.complete ? "" : " incomplete", member.isNew ? " new" : "",
                   member.leaving ? " leaving" : "", member.mustResign ? " must-resign" : "");
  return result;
}

void Mdt::start(std::vector<ChainRow> rows, uint64_t rebuildAfterSeconds) {
  latest_ = std::make_shared<Update>(Update{.version = 1, .rows = std::move(rows)});
  // The Supervisor creates no further chains.
  config_.parameters = {{kChainsPerOst.name, 0}, {kRebuildAfter.name, rebuildAfterSeconds}};
  lead();
}

void Mdt::lead() {
  if (supervisor_) return;
  world_.trace("MDT0 has a leader");
  mds::chains::ChainTable table;
  for (const auto& each : rows()) table.load(each);
  const auto verifier = [this] {
    return world_.weakened == Rule::kVerifier ? rows().front().verifier : world_.random();
  };
  leadsSince_ = world_.now();
  supervisor_.emplace(std::move(table), cluster_.term, verifier, leadsSince_);
  supervisor_->setConfig(config_);
  registrations_.assign(cluster_.nodes.size(), {});
  for (const Node& node : cluster_.nodes) {
    supervisor_->locate(node.ost, text("node%u", node.ost), text("rack%u", node.ost));
    observe(node);
  }
}

void Mdt::failOver(Duration pause) {
  supervisor_.reset();
  world_.after(pause, [this] { lead(); });
}

void Mdt::disconnect(uint32_t ost) {
  if (!supervisor_) return;
  registrations_[ost].number = 0;
  observe(cluster_.nodes[ost]);
}

void Mdt::observe(const Node& node) {
  Registration& registration = registrations_[node.ost];
  if (world_.now() >= registration.leaseUntil) registration.number = 0;
  const Space space = node.disk.space();
  supervisor_->observe(node.ost,
                       {.registered = registration.number != 0,
                        .leaseUntil = registration.leaseUntil,
                        .lost = node.lost,
                        .totalBytes = space.totalBytes,
                        .availableBytes = space.availableBytes},
                       world_.now());
}

void Mdt::tick() {
  if (!supervisor_) return;
  for (const Node& node : cluster_.nodes) observe(node);
  supervisor_->step(world_.now(), world_.now() < leadsSince_ + cluster_.term);
  publish();
  for (uint32_t number = 0; number < rows().size(); ++number) forceIfIncomplete(rows()[number].id);
}

// The operator's part, after the disk of the only complete member was wiped.
void Mdt::forceIfIncomplete(ChainId chain) {
  const auto& members = row(chain).members;
  if (std::ranges::any_of(members, &ChainMember::complete)) return;
  const uint32_t ost = members[world_.between(0, members.size() - 1)].ost;
  if (supervisor_->force(chain, ost, world_.now()) == mds::chains::ForceResult::kDone)
    publish(true);
}

// ---- messages ----

Duration Mdt::latency() {
  if (!world_.faulty || !world_.chance(slowPercent)) return world_.latency(200us);
  return world_.upTo(world_.oneOf<Duration>({3ms, cluster_.term / 2}));
}

void Mdt::receive(Server& server, std::function<void(bool)> handle) {
  world_.after(latency(), [this, ost = server.node.ost, number = server.registration(),
                           handle = std::move(handle)] {
    if (supervisor_ && !cluster_.nodes[ost].cutFromMdt)
      handle(registrations_[ost].number == number);
  });
}

// The handler compares the number of the registration, so it may run in a later server.
void Mdt::send(uint32_t ost, std::function<void(Server&)> handle) {
  Server* server = cluster_.nodes[ost].server.get();
  if (server == nullptr || server->node.cutFromMdt) return;
  server->after(latency(), [server, handle = std::move(handle)] { handle(*server); });
}

void Mdt::offer(Server& server) {
  receive(server,
          [this, &node = server.node, number = server.registration(), sent = world_.now()](bool) {
            if (node.server && node.server->registration() == number) accept(*node.server, sent);
          });
}

void Mdt::accept(Server& server, Duration sent) {
  const uint32_t ost = server.node.ost;
  if (server.node.wiped && !supervisor_->wipe(ost, world_.now())) return;
  server.node.wiped = false;
  world_.trace("MDT0 registers OST %u", ost);
  registrations_[ost] = {.number = server.registration()};
  extendLease(ost);
  peers_[ost] = {.host = "node", .ports = std::vector<uint16_t>(server.workers())};
  supervisor_->registered(server.presence(), world_.now());
  publish();
  send(ost, [number = server.registration(), sent, update = latest_](Server& receiver) {
    receiver.registered(number, sent, *update);
  });
}

void Mdt::extendLease(uint32_t ost) {
  const Duration term = world_.weakened == Rule::kLease ? cluster_.term / 3 : cluster_.term;
  registrations_[ost].leaseUntil = world_.now() + term;
}

void Mdt::renew(Server& server, uint64_t version) {
  receive(server, [this, version, ost = server.node.ost, number = server.registration(),
                   sent = world_.now()](bool registered) {
    if (registered) extendLease(ost);
    send(ost, [=](Server& receiver) { receiver.renewed(number, sent, registered); });
    if (registered && version != latest_->version) push(ost);
  });
}

void Mdt::report(Server& server, std::vector<ChainReport> reports) {
  receive(server, [this, ost = server.node.ost, reports = std::move(reports)](bool registered) {
    if (!registered) return;
    for (const auto& each : reports) apply(ost, each);
    auto& sent = registrations_[ost].reports;
    sent.insert(sent.end(), reports.begin(), reports.end());
    publish();
  });
}

void Mdt::apply(uint32_t ost, ChainReport report) {
  using enum ChainReport::Kind;
  world_.trace("OST %u reports in epoch %u of chain %u: %s", ost, report.epoch,
               numberOf(report.chain), kReportNames[static_cast<size_t>(report.kind)]);
  const ChainRow& present = supervisor_->table().at(report.chain);
  if (world_.weakened == Rule::kOldReport && report.kind == kResynced) report.epoch = present.epoch;
  if (world_.weakened == Rule::kActivation && report.kind == kActivate) {
    if (report.epoch != present.epoch) return;
    (pretended_[report.chain] = present).activated = true;
    return;
  }
  supervisor_->report(ost, report, world_.now());
}

void Mdt::resignAll(Server& server) {
  receive(server, [this, ost = server.node.ost](bool registered) {
    if (!registered) return;
    supervisor_->resignedAll(ost, world_.now());
    publish();
  });
}

// ---- rows ----

void Mdt::publish(bool forced) {
  auto changes = supervisor_->takeChanges();
  for (auto& [id, pretended] : std::exchange(pretended_, {}))
    changes.insert(changes.begin(), pretended);
  if (changes.empty() && peers_ == latest_->peers) return;
  const auto before = latest_;
  Update next{.version = before->version + 1, .rows = before->rows, .peers = peers_};
  for (const auto& changed : changes) {
    const auto stored = decodeChainRow(encodeChainRow(changed));
    if (!stored) return world_.fail("MDT0 cannot store " + describe(changed));
    next.rows[numberOf(changed.id)] = *stored;
  }
  latest_ = std::make_shared<Update>(std::move(next));
  for (size_t i = 0; i < rows().size(); ++i)
    if (rows()[i] != before->rows[i]) onRow(before->rows[i], rows()[i], forced);
  for (const Node& node : cluster_.nodes) {
    push(node.ost);
    if (world_.faulty && world_.chance(slowPercent))
      world_.after(latency(), [this, ost = node.ost] { repeatOldReport(ost); });
  }
}

// Servers repeat their reports, and a copy may take any time.
void Mdt::repeatOldReport(uint32_t ost) {
  const auto& [number, leaseUntil, reports] = registrations_[ost];
  if (!supervisor_ || number == 0 || reports.empty()) return;
  apply(ost, reports[world_.between(0, reports.size() - 1)]);
  publish();
}

// The next renewal makes up for an update that is lost.
void Mdt::push(uint32_t ost) {
  const uint64_t number = registrations_[ost].number;
  if (number == 0 || (world_.faulty && world_.chance(5))) return;
  send(ost, [number, update = latest_](Server& receiver) { receiver.update(number, *update); });
}

}  // namespace trainfs::chain_sim
