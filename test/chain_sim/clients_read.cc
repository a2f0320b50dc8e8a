// Reads by every path.
#include <algorithm>
#include <utility>

#include "chain_sim/clients.h"
#include "chain_sim/server.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::chain_sim {

namespace {

constexpr size_t kLoansMax = 3;

Task<> ignoreResult(Task<int> request) {
  co_await std::move(request);
}

}  // namespace

void Clients::probe() {
  useLoans();
  Object& object = cluster_.objects[world_.between(0, cluster_.objects.size() - 1)];
  const ChainMember* head = cluster_.mdt->row(object.chain).head();
  const uint32_t ost = head != nullptr && world_.chance(25)
                           ? head->ost
                           : world_.between(0, cluster_.nodes.size() - 1);
  Server* server = cluster_.nodes[ost].server.get();
  if (server == nullptr) return;
  server->after(world_.latency(100us), [this, server, &object] {
    const uint32_t kind = world_.between(0, 99), first = world_.between(0, kCells - 1);
    if (kind < 30)
      server->serve(ignoreResult(read(*server, object, 0, kCells)));
    else if (kind < 60)
      server->serve(ignoreResult(read(*server, object, first, world_.between(first + 1, kCells))));
    else if (kind < 75)
      server->serve(ignoreResult(stat(*server, object, 0)));
    else
      server->serve(kind < 93 ? borrow(*server, object) : scrub(*server, object));
  });
}

void Clients::observe(Object& object, uint32_t ost, History::Tick start, History::Values seen) {
  for (uint32_t cell = 0; cell < kCells; ++cell)
    if (seen.cell(cell) > kValueMax && object.undetectable)
      seen.cell(cell) = History::Values::kUntouched;
  if (world_.tracing) {
    std::string cells;
    for (uint32_t cell = 0; cell < kCells; ++cell)
      cells += seen.cell(cell) < 0 ? " ?" : text(" %d", seen.cell(cell));
    world_.trace("OST %u returns object %u:%s", ost, object.number, cells.c_str());
  }
  if (const auto wrong = object.history.observe(start, seen); !wrong.empty())
    world_.fail(wrong + text(" (object %u, read from OST %u)", object.number, ost));
}

// EIO needs a reason: no serving member has a valid copy, or a destroy has been interrupted.
bool Clients::mayFail(Server& server, const Object& object) const {
  if (object.destroying > 0 || object.unrepairable || object.undetectable) return true;
  const auto epoch = object.rotted ? server.epochOf(object.chain) : nullptr;
  return epoch && epoch->serving == 1;
}

// `excused`: mayFail() held when the request began.
void Clients::checkError(Server& server, const Object& object, int error, bool excused) {
  if (error == 0 || error == EAGAIN || error == ESTALE || error == EREMOTE || error == ENOSPC)
    return;
  world_.trace("OST %u fails on object %u: %s", server.node.ost, object.number, nameOfError(error));
  if (error != EIO || !(excused || mayFail(server, object)))
    world_.fail(text("OST %u answers %s for object %u without a reason", server.node.ost,
                     nameOfError(error), object.number));
}

Task<int> Clients::read(Server& server, Object& object, uint32_t first, uint32_t end) {
  using Reading = oss::ObjectStore::Reading;
  const FileRange range{kBorders[first], kBorders[end] - kBorders[first]};
  const size_t roomBytes = oss::ObjectStore::roomFor(range);
  const auto room = std::make_unique_for_overwrite<std::byte[]>(roomBytes);
  // After a checksum mismatch the real client asks the server to verify the data.
  for (const Reading reading : {Reading::kInPlace, Reading::kVerified}) {
    const History::Tick start = object.history.tick();
    const bool excused = mayFail(server, object);
    const auto slice = co_await server.workerFor(object.id).replicas.read(
        object.chain, object.id, range, {room.get(), roomBytes}, reading);
    checkError(server, object, slice.errnoOrZero(), excused);
    if (!slice) co_return slice.error().code();
    if (!verifyPieces(range.offsetBytes, slice->data, slice->sums.data())) continue;
    History::Values seen;
    for (uint32_t cell = first; cell < end; ++cell) {
      const uint64_t at = kBorders[cell] - range.offsetBytes;
      seen.cell(cell) = at < slice->data.size() ? static_cast<int>(slice->data[at]) : 0;
    }
    observe(object, server.node.ost, start, seen);
    world_.count(Count::kReads);
    co_return 0;
  }
  world_.fail(text("OST %u returns corrupt data of object %u", server.node.ost, object.number));
  co_return EIO;
}

// `recovered`: the number of a change that was fenced before, or 0.
Task<int> Clients::stat(Server& server, Object& object, uint32_t recovered) {
  const History::Tick start = object.history.tick();
  const bool excused = mayFail(server, object);
  const auto figures = co_await server.workerFor(object.id).replicas.stat(object.chain, object.id);
  checkError(server, object, figures.errnoOrZero(), excused);
  if (!figures) co_return figures.error().code();
  if (figures->lost) {
    checkError(server, object, EIO, excused);
    co_return EIO;
  }
  const uint32_t cells = cellsBefore(figures->sizeBytes);
  History::Values seen;
  for (uint32_t cell = 0; cell < cells; ++cell) seen.reaches(cell) = 1;
  seen.endAt(cells);
  seen.exists() = figures->exists ? 1 : 0;
  world_.trace("OST %u %s object %u: %s, %u cells", server.node.ost,
               recovered != 0 ? "recovers the size of" : "stats", object.number,
               figures->exists ? "exists" : "missing", cells);
  observe(object, server.node.ost, start, seen);
  if (recovered != 0) object.history.recover(recovered, seen);
  world_.count(Count::kStats);
  co_return 0;
}

Task<> Clients::scrub(Server& server, Object& object) {
  auto& replicas = server.workerFor(object.id).replicas;
  if (replicas.chainOf(object.id) != object.chain) co_return;
  (void)co_await replicas.repair(object.chain, object.id, {0, kBorders.back()});
  const auto found = co_await replicas.compare(object.chain, object.id);
  if (found && *found != oss::Head::Comparison::kEqual && !object.undetectable &&
      !object.hadWrongSum)
    world_.fail(text("invariant 4: the scrubber finds that object %u differs", object.number));
}

// ---- short-circuit reads ----

Task<> Clients::borrow(Server& server, Object& object) {
  const auto epoch = server.epochOf(object.chain);
  if (!epoch) co_return;
  const oss::ChainRef ref{object.chain, epoch->row.epoch};
  const Duration sent = world_.now();
  auto& replicas = server.workerFor(object.id).replicas;
  const auto loan = co_await replicas.lend(ref, object.id);
  if (!loan) co_return;
  const auto valid = replicas.extendLoans(ref);
  if (!valid) co_return;
  const FilePtr file = server.fileOf(*loan->file);
  if (loans_.size() == kLoansMax) loans_.erase(loans_.begin());
  loans_.push_back({.object = &object,
                    .lender = server.weak_from_this(),
                    .epoch = ref.epoch,
                    .file = file,
                    .changes = file->changes,
                    .sizeBytes = loan->sizeBytes,
                    .sums = loan->sums,
                    .validUntil = sent + *valid});
}

// A loan ends with its lender, its file, or the first change of the file.
void Clients::useLoans() {
  std::erase_if(loans_, [](const HeldLoan& loan) {
    return loan.lender.expired() || !loan.file->linked || loan.file->changes != loan.changes;
  });
  if (loans_.empty()) return;
  const HeldLoan& loan = loans_[world_.between(0, loans_.size() - 1)];
  if (world_.now() < loan.validUntil) readLoan(loan);
  Server* server = loan.lender.lock().get();
  server->after(world_.latency(50us), [this, server, object = loan.object, epoch = loan.epoch,
                                       sent = world_.now()] {
    const auto valid = server->workerFor(object->id).replicas.extendLoans({object->chain, epoch});
    for (HeldLoan& held : loans_)
      if (valid && held.lender.lock().get() == server && held.object->chain == object->chain &&
          held.epoch == epoch)
        held.validUntil = std::max(held.validUntil, sent + *valid);
  });
}

void Clients::readLoan(const HeldLoan& loan) {
  if (loan.sums.empty()) return;
  const uint64_t block = world_.between(0, loan.sums.size() - 1);
  const uint32_t first = cellsBefore(block * kBlockBytes);
  const uint32_t end = cellsBefore(std::min((block + 1) * kBlockBytes, loan.sizeBytes));
  if (end > loan.file->cells) return;
  const auto data = std::make_unique_for_overwrite<std::byte[]>(kBlockBytes);
  loan.file->read(first, end, data.get());
  if (blockSum(data.get(), kBorders[end] - kBorders[first]) != loan.sums[block]) return;
  History::Values seen;
  for (uint32_t cell = first; cell < end; ++cell) seen.cell(cell) = loan.file->values[cell];
  world_.trace("a client reads through its loan");
  observe(*loan.object, loan.lender.lock()->node.ost, loan.object->history.tick(), seen);
  world_.count(Count::kLoanReads);
}

// ---- at the end ----

void Clients::verify(Object& object, Node& node) {
  ++verifying_;
  Server* server = node.server.get();
  server->after(0us, [this, server, &object] { server->serve(verifyReplica(*server, object)); });
}

Task<> Clients::verifyReplica(Server& server, Object& object) {
  for (oss::Backoff backoff(server.workerFor(object.id).reactor);; co_await backoff.wait()) {
    const int error = co_await read(server, object, 0, kCells);
    if (cluster_.mdt->row(object.chain).find(server.node.ost) == nullptr) break;
    if (error == 0 || (error == EIO && (object.unrepairable || object.undetectable))) break;
  }
  (void)co_await stat(server, object, 0);
  --verifying_;
}

}  // namespace trainfs::chain_sim
