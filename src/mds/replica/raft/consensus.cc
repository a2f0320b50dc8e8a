#include "mds/replica/raft/consensus.h"

#include <kj/debug.h>

#include <algorithm>
#include <utility>

#include "mds/replica/raft/consensus_message.h"
#include "mds/replica/raft/raft_trail.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr unsigned kEntriesInFlightMax = 1024;

// What the library has to say about each step, for log level trace.
void trace(raft_tracer*, int type, const void* info) {
  if (type != RAFT_TRACER_DIAGNOSTIC || !spdlog::should_log(spdlog::level::trace)) return;
  spdlog::trace("consensus:{}", static_cast<const raft_tracer_info*>(info)->diagnostic.message);
}

raft_time toTime(Consensus::Instant now) {
  return static_cast<raft_time>(now.count());
}

// The library wants to free the memory of entries that it does not take. It never looks at
// commands, so it gets a byte that stands for them all, and of members what is theirs.
struct Heads {
  Heads() = default;
  explicit Heads(const std::vector<LogEntry>& entries) {
    if (entries.empty()) return;
    batch = raft_malloc(1);
    KJ_REQUIRE(batch != nullptr, "out of memory for Raft log entries");
    for (auto& entry : entries) {
      raft_entry head{};
      head.term = entry.term;
      head.type = static_cast<raft_entry_type>(entry.kind);
      if (entry.kind == LogEntry::Kind::kMembers)
        head.buf = {const_cast<char*>(entry.bytes->data()), entry.bytes->size()};
      head.batch = batch;
      all.push_back(head);
    }
  }
  bool has(const raft_entry* entry) const {
    return std::ranges::any_of(all, [&](const raft_entry& head) { return &head == entry; });
  }
  std::vector<raft_entry> all;
  void* batch = nullptr;
};

// The entries that a step wants logged. They are the last ones of `given`, which it was handed to
// start at `givenIndex`. If it was handed none, a new leader has added a barrier. Anything else
// would put a different entry into the log than the one that is acknowledged.
std::vector<LogEntry> entriesToLog(const raft_update& update, uint64_t givenIndex,
                                   std::vector<LogEntry> given) {
  const auto& wanted = update.entries;
  if (given.empty() && wanted.n != 0) {
    given.push_back({.term = wanted.batch[0].term, .kind = LogEntry::Kind::kBarrier});
    givenIndex = wanted.index;
  }
  const bool isEnd = wanted.n != 0 && wanted.n <= given.size() &&
                     wanted.index + wanted.n == givenIndex + given.size();
  KJ_REQUIRE(isEnd, "libraft returned log entries that it was not given", wanted.index, wanted.n);
  given.erase(given.begin(), given.end() - wanted.n);
  for (unsigned i = 0; i < wanted.n; ++i) {
    const bool same = wanted.batch[i].term == given[i].term &&
                      static_cast<LogEntry::Kind>(wanted.batch[i].type) == given[i].kind;
    KJ_REQUIRE(same, "libraft changed a log entry", wanted.index + i);
  }
  return given;
}

raft_snapshot_metadata toLibrary(const LogPrefix& snapshot) {
  raft_snapshot_metadata metadata{};
  metadata.index = snapshot.last.index;
  metadata.term = snapshot.last.term;
  metadata.configuration = toLibrary(snapshot.members);  // the library's from now on
  metadata.configuration_index = snapshot.membersIndex;
  return metadata;
}

// Entries of a message that the library would not survive.
bool areSound(const raft_message& message, const std::vector<LogEntry>& entries) {
  bool carries = message.type == RAFT_APPEND_ENTRIES;
  if (entries.size() != (carries ? message.append_entries.n_entries : 0)) return false;
  uint64_t term = carries ? message.append_entries.prev_log_term : 0;
  for (auto& entry : entries) {
    if (entry.term == 0 || entry.term < term || entry.term > message.append_entries.term)
      return false;
    term = entry.term;
    if (entry.kind != LogEntry::Kind::kMembers) continue;
    if (entry.bytes == nullptr ||
        kj::runCatchingExceptions([&] { decodeMembers(*entry.bytes); }) != nullptr)
      return false;
  }
  return true;
}

// Of one who led before that term.
bool isOfEarlierLeader(const raft_message& message, uint64_t term) {
  if (message.type == RAFT_APPEND_ENTRIES) return message.append_entries.term < term;
  return message.type == RAFT_INSTALL_SNAPSHOT && message.install_snapshot.term < term;
}

// The library looks into a candidate's state for it, where a follower has the address of a string:
// by that it may take the term of a pre-vote for one that has begun, and depose its leader.
bool isLateVote(const raft_message& message, const struct raft& raft) {
  return message.type == RAFT_REQUEST_VOTE_RESULT && raft.state != RAFT_CANDIDATE;
}

}  // namespace

struct Consensus::Library {
  ~Library() { raft_close(&raft, nullptr); }
  // One step, and what it asks for. `given`: the entries that `heads` are of. `refusal`: set if the
  // library does not do it, which is fine then.
  Effects step(Instant now, raft_event& event, std::vector<LogEntry> given = {},
               const Heads& heads = {}, int* refusal = nullptr);

  // Members by an entry of the log that may still be replaced. Index 0: there is none.
  struct Change {
    uint64_t index = 0;
    Members members;
  };
  Change openChange() const;
  // After a follower's step. `open`: before it.
  void placeChanges(Change open, const Effects& effects);

  raft_tracer tracer{.version = 2, .emit = trace};
  struct raft raft{};
  LogPrefix snapshot;  // the last one, for replicas that are too far behind
  uint64_t skippedTerms = 0;
};

Consensus::Consensus(const Options& options)
    : library_(std::make_unique<Library>()), electionTimeout_(options.electionTimeout) {
  auto* raft = &library_->raft;
  int failure = raft_init(raft, nullptr, nullptr, options.self, options.address.c_str());
  KJ_REQUIRE(failure == 0, "cannot initialize libraft", raft_strerror(failure));
  // It puts its words together before it asks whether anybody wants them.
  raft->tracer = spdlog::should_log(spdlog::level::trace) ? &library_->tracer : nullptr;
  raft_seed(raft, options.seed);
  raft_set_election_timeout(raft, static_cast<unsigned>(options.electionTimeout.count()));
  raft_set_heartbeat_timeout(raft, static_cast<unsigned>(options.heartbeat.count()));
  raft_set_pre_vote(raft, true);
  raft_set_max_inflight_entries(raft, kEntriesInFlightMax);
}

Consensus::~Consensus() = default;

// ---- steps ----

Consensus::Effects Consensus::Library::step(Instant now, raft_event& event,
                                            std::vector<LogEntry> given, const Heads& heads,
                                            int* refusal) {
  event.time = toTime(now);
  const bool appends =
      event.type == RAFT_RECEIVE && event.receive.message->type == RAFT_APPEND_ENTRIES;
  const uint64_t givenIndex =
      1 + (appends ? event.receive.message->append_entries.prev_log_index : raft_last_index(&raft));
  raft_update update{};
  int failure = raft_step(&raft, &event, &update);
  if (failure != 0 && refusal != nullptr) return *refusal = failure, Effects{};
  KJ_REQUIRE(failure == 0, "Raft step failed; the replicas of this MDT may be inconsistent",
             raft_strerror(failure), raft_errmsg(&raft));

  // A candidate may choose any term above those that it has seen. It skips only when it wins the
  // pre-vote: alone, it would use up the terms of its generation within days.
  const bool startsElection = event.type == RAFT_RECEIVE &&
                              event.receive.message->type == RAFT_REQUEST_VOTE_RESULT &&
                              raft.state == RAFT_CANDIDATE &&
                              (update.flags & (RAFT_UPDATE_CURRENT_TERM));
  if (startsElection) raft.current_term += skippedTerms;

  Effects effects;
  effects.voted = update.flags & (RAFT_UPDATE_CURRENT_TERM | RAFT_UPDATE_VOTED_FOR);
  effects.roleChanged = update.flags & (RAFT_UPDATE_STATE);
  effects.committed = update.flags & (RAFT_UPDATE_COMMIT_INDEX);
  if (update.flags & (RAFT_UPDATE_ENTRIES)) {
    effects.firstIndex = update.entries.index;
    effects.append = entriesToLog(update, givenIndex, std::move(given));
    auto* array = update.entries.batch;
    raft_free(array->batch);
    // libraft 0.22.1 returns the caller's array or its own barrier. Later code returns a copy,
    // which the caller must free.
    if (!heads.has(array) && array != &raft.barrier) raft_free(array);
  }
  if (update.flags & (RAFT_UPDATE_SNAPSHOT)) {
    auto& metadata = update.snapshot.metadata;
    effects.install = LogPrefix{.last = {metadata.index, metadata.term},
                                .members = fromLibrary(metadata.configuration),
                                .membersIndex = metadata.configuration_index};
    raft_configuration_close(&metadata.configuration);
  }
  for (unsigned i = 0; i < update.messages.n; ++i) {
    auto& message = update.messages.batch[i];
    if (startsElection && message.type == RAFT_REQUEST_VOTE)
      message.request_vote.term += skippedTerms;
    // libraft refuses a pre-vote in the request's term, so its sender would never learn a later one.
    if (message.type == RAFT_REQUEST_VOTE_RESULT && !message.request_vote_result.vote_granted)
      message.request_vote_result.term =
          std::max(message.request_vote_result.term, raft.current_term);
    // Who was asked to lead may disturb others at once, not each time he tries it again.
    if (event.type == RAFT_TIMEOUT && message.type == RAFT_REQUEST_VOTE)
      message.request_vote.disrupt_leader = false;
    // An earlier leader is told the term and nothing else. The library leaves the index as it finds
    // it on the stack, and if he leads again by then, he takes it for what this replica has.
    if (message.type == RAFT_APPEND_ENTRIES_RESULT && event.type == RAFT_RECEIVE &&
        isOfEarlierLeader(*event.receive.message, raft_current_term(&raft)))
      message.append_entries_result.rejected = message.append_entries_result.last_log_index = 0;
    Message outgoing{.to = message.server_id,
                     .address = message.server_address,
                     .head = encodeMessage(message, snapshot)};
    if (message.type == RAFT_APPEND_ENTRIES) {
      outgoing.firstIndex = message.append_entries.prev_log_index + 1;
      outgoing.entries = message.append_entries.n_entries;
    }
    effects.messages.push_back(std::move(outgoing));
  }
  return effects;
}

Consensus::Library::Change Consensus::Library::openChange() const {
  if (raft.configuration_uncommitted_index == 0) return {};
  return {raft.configuration_uncommitted_index, fromLibrary(raft.configuration)};
}

// The library takes a change for the first new entry of its message, wherever it is, and forgets
// one that the next follows before it is applied. So it would not go back when the entry is
// replaced, or too far. A change is committed if there is a later one (Ongaro 2014, section 4.1).
void Consensus::Library::placeChanges(Change open, const Effects& effects) {
  if (open.index >= effects.firstIndex) open = {};
  for (size_t i = 0; i < effects.append.size(); ++i) {
    if (effects.append[i].kind != LogEntry::Kind::kMembers) continue;
    if (open.index != 0) {
      raft_configuration_close(&raft.configuration_committed);
      raft.configuration_committed = toLibrary(open.members);
      raft.configuration_committed_index = open.index;
    }
    open = {effects.firstIndex + i, decodeMembers(*effects.append[i].bytes)};
    raft.configuration_uncommitted_index = open.index;
  }
}

Consensus::Effects Consensus::start(Instant now, const Vote& vote, const LogPrefix& snapshot,
                                    uint64_t firstIndex, std::vector<LogEntry> entries,
                                    const LogTerms& retained) {
  KJ_REQUIRE(
      firstIndex + entries.size() > snapshot.last.index && firstIndex <= snapshot.last.index + 1,
      "the Raft log does not match the metadata store", firstIndex, entries.size(),
      snapshot.last.index);
  startedAt_ = now;
  library_->snapshot = snapshot;
  entries.insert(entries.begin(), retained.ends.size(), LogEntry{});
  for (size_t i = 0; i < retained.ends.size(); ++i) entries[i].term = retained.ends[i].term;
  Heads heads(entries);
  for (auto& head : heads.all) head.batch = nullptr;
  raft_event event{};
  event.type = RAFT_START;
  event.start.term = vote.term;
  event.start.voted_for = vote.votedFor;
  raft_snapshot_metadata metadata{};
  if (snapshot.last.index != 0) {
    metadata = toLibrary(snapshot);
    event.start.metadata = &metadata;
  }
  event.start.start_index = firstIndex - retained.ends.size();
  event.start.entries = heads.all.data();
  event.start.n_entries = static_cast<unsigned>(heads.all.size());
  auto effects = library_->step(now, event);
  raft_free(heads.batch);
  widenTrail(library_->raft.trail, retained);
  return effects;
}

Consensus::Effects Consensus::timeout(Instant now) {
  raft_event event{};
  event.type = RAFT_TIMEOUT;
  return library_->step(now, event);
}

void Consensus::setElectionTimeout(std::chrono::milliseconds timeout) {
  const auto wanted = static_cast<unsigned>(std::max(timeout, electionTimeout_).count());
  if (wanted != library_->raft.election_timeout) raft_set_election_timeout(&library_->raft, wanted);
}

void Consensus::skipTerms(uint64_t count) {
  library_->skippedTerms = count;
}

Consensus::Effects Consensus::persisted(Instant now, uint64_t index) {
  raft_event event{};
  event.type = RAFT_PERSISTED_ENTRIES;
  event.persisted_entries.index = index;
  return library_->step(now, event);
}

// A leader answers without asking the others as long as those who have heard of it vote for nobody
// else: for an election's time. Who was killed meanwhile does not know whom it had heard of.
bool Consensus::mayHaveForgottenLeader(Instant now, const raft_message& message) const {
  return message.type == RAFT_REQUEST_VOTE && !message.request_vote.disrupt_leader &&
         now < startedAt_ + electionTimeout_;
}

// Who was asked to lead has all that his leader has, which adds nothing before it gives up waiting
// for him. So whoever has more was told by that leader, or a later one, that it goes on.
bool Consensus::isOverdue(const raft_message& message) const {
  return message.type == RAFT_REQUEST_VOTE && message.request_vote.disrupt_leader &&
         message.request_vote.last_log_index < lastIndex();
}

// Only a leader whose voters had lost entries can do that. Terms never decrease along a log.
bool Consensus::contradictsCommitted(const raft_message& message,
                                     const std::vector<LogEntry>& entries) const {
  if (isOfEarlierLeader(message, vote().term)) return false;
  const uint64_t committed = std::max(committedIndex(), library_->snapshot.last.index);
  auto differs = [&](uint64_t index, uint64_t term) {
    if (index == 0 || index > committed) return false;
    return termOf(index) != 0 ? term != termOf(index) : term > termOf(committed);
  };
  if (message.type == RAFT_INSTALL_SNAPSHOT)
    return differs(message.install_snapshot.last_index, message.install_snapshot.last_term);
  if (message.type != RAFT_APPEND_ENTRIES) return false;
  uint64_t index = message.append_entries.prev_log_index;
  return differs(index, message.append_entries.prev_log_term) ||
         std::ranges::any_of(entries, [&](auto& entry) { return differs(++index, entry.term); });
}

// A leader that did not hear this replica's answers may go on from a place that the log here does
// not have any more, and the library would refuse that for ever. But what is in a snapshot was
// committed, so that the leader has the same.
void Consensus::skipKnown(raft_message& message, std::vector<LogEntry>& entries) const {
  if (message.type != RAFT_APPEND_ENTRIES) return;
  auto& args = message.append_entries;
  auto& known = library_->snapshot.last;
  if (args.prev_log_index >= known.index || args.term < vote().term) return;
  size_t skip = std::min<uint64_t>(known.index - args.prev_log_index, entries.size());
  entries.erase(entries.begin(), entries.begin() + static_cast<ptrdiff_t>(skip));
  args.n_entries = static_cast<unsigned>(entries.size());
  args.prev_log_index = known.index;
  args.prev_log_term = known.term;
}

std::optional<Consensus::Effects> Consensus::receive(Instant now, const Member& from,
                                                     std::string_view head,
                                                     std::vector<LogEntry> entries) {
  LogPrefix told;
  auto message = decodeMessage(head, told);
  if (!message || !areSound(*message, entries)) return std::nullopt;
  if (mayHaveForgottenLeader(now, *message) || isOverdue(*message)) return Effects{};
  if (isLateVote(*message, library_->raft)) return Effects{};
  if (contradictsCommitted(*message, entries)) return Effects{.forked = true};
  skipKnown(*message, entries);
  message->server_id = from.id;
  message->server_address = from.address.c_str();
  Heads heads(entries);
  if (message->type == RAFT_APPEND_ENTRIES) message->append_entries.entries = heads.all.data();
  if (message->type == RAFT_INSTALL_SNAPSHOT)
    message->install_snapshot.conf = toLibrary(told.members);
  // The library passes over one that comes while another is being installed, without freeing it.
  bool passedOver = message->type == RAFT_INSTALL_SNAPSHOT && library_->raft.snapshot.installing &&
                    message->install_snapshot.term >= vote().term;
  raft_event event{};
  event.type = RAFT_RECEIVE;
  event.receive.message = &*message;
  auto open = library_->openChange();
  auto effects = library_->step(now, event, std::move(entries), heads);
  library_->placeChanges(std::move(open), effects);
  if (passedOver) raft_configuration_close(&message->install_snapshot.conf);
  if (effects.install) effects.installFrom = from.id;
  return effects;
}

std::optional<Consensus::Effects> Consensus::submit(Instant now, LogEntry::Kind kind,
                                                    std::shared_ptr<const std::string> bytes) {
  std::vector<LogEntry> entries{{.term = vote().term, .kind = kind, .bytes = std::move(bytes)}};
  Heads heads(entries);
  raft_event event{};
  event.type = RAFT_SUBMIT;
  event.submit.entries = heads.all.data();
  event.submit.n = 1;
  int refusal = 0;
  auto effects = library_->step(now, event, std::move(entries), heads, &refusal);
  if (refusal == 0) return effects;
  raft_free(heads.batch);
  return std::nullopt;
}

Consensus::Effects Consensus::membersApplied(Instant now, uint64_t index, const Members& members) {
  raft_event event{};
  event.type = RAFT_CONFIGURATION;
  event.configuration.index = index;
  event.configuration.conf = toLibrary(members);
  return library_->step(now, event);
}

Consensus::Effects Consensus::compacted(Instant now, const LogPrefix& snapshot,
                                        uint64_t firstIndex) {
  if (snapshot.last == library_->snapshot.last) return {};
  KJ_REQUIRE(snapshot.last.index <= committedIndex() && snapshot.last.index + 1 >= firstIndex,
             "cannot compact the Raft log beyond its committed and checkpointed entries",
             snapshot.last.index, firstIndex);
  library_->snapshot = snapshot;
  raft_event event{};
  event.type = RAFT_SNAPSHOT;
  event.snapshot.metadata = toLibrary(snapshot);
  event.snapshot.trailing = static_cast<unsigned>(snapshot.last.index + 1 - firstIndex);
  return library_->step(now, event);
}

std::optional<Consensus::Effects> Consensus::transfer(Instant now, ReplicaId to) {
  raft_event event{};
  event.type = RAFT_TRANSFER;
  event.transfer.server_id = to;
  int refusal = 0;
  auto effects = library_->step(now, event, {}, {}, &refusal);
  if (refusal != 0) return std::nullopt;
  return effects;
}

void Consensus::forgetBefore(uint64_t index) {
  auto& trail = library_->raft.trail;
  shortenTrail(trail, std::min<uint64_t>(index, trail.snapshot.index + 1));
}

struct raft& Consensus::state() const {
  return library_->raft;
}

}  // namespace trainfs::mds
