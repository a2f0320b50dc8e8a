// The client's side of the MDS protocol (include/trainfs/protocol/mds.capnp): a session with each MDT whose
// inodes are met, on a thread that runs the kj event loop. Calls may come from any thread; each is
// handed over and returns at once, and its answer runs exactly once, on the MDS thread. Answers
// must not block.
//
// Failure rules: a lost connection is looked for again at every listed MDS for ever; the session is
// resumed and every unanswered mutation resent in its slot with its sequence, every unanswered read
// asked again. Nothing fails because a server is away, unless the mount is `soft`. If the session
// was evicted meanwhile, what had been sent in it and was not answered fails with EIO (nobody knows
// whether it happened), and a new session takes over. While the servers refuse the client's key,
// every call fails with EACCES.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "client/base/boot_clock.h"
#include "client/base/statistics.h"
#include "protocol/sections.h"
#include "trainfs/base/host_port.h"
#include "trainfs/protocol/batch.h"
#include "trainfs/protocol/changes.h"
#include "trainfs/protocol/cluster_map.h"
#include "trainfs/protocol/file_lock.h"
#include "trainfs/protocol/inode_names.h"
#include "trainfs/protocol/packed_names.h"
#include "trainfs/protocol/recall.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::auth {
class Keyring;
}

namespace trainfs::client {

class GrantTable;
class MdsLoop;
class RecordFile;

struct Identity {
  uint32_t uid = 0, gid = 0;
  std::vector<uint32_t> groups;
  uint64_t removal = 0;  // see RemovalNumbers; only in a request that may remove a name
};

struct Node {
  Attributes attributes;
  std::shared_ptr<const Layout> layout;  // null unless a regular file
  // The directory by whose delegation this may be kept until it is recalled. None: others are
  // changing it.
  InodeId lease;
  // All of the file's, if it is on the MDT and came with a page of its directory.
  std::shared_ptr<const std::string> data = {};
  bool mayFill = false;        // see MdsClient::getattrToFill
  uint64_t room = UINT64_MAX;  // in answers to writers: see mds.capnp
  // Only in pages of directories: another MDT has it, or names of it, and here are its number and
  // type.
  bool elsewhere = false;
  // Directories: which MDTs have its names, if not its own all; and the seed of nameHash().
  DirectoryStripes stripes = {};
  uint64_t hashSeed = 0;
  bool estimated = false;  // the size depends on an OST that is down: see mds.capnp
  bool shared = false;     // in answers to open: other clients have the file open
  bool paused = false;     // in replies to a new writer: the layout is about to change
  uint64_t grant = 0;      // see auth/grants.h
  uint64_t writeGrant = 0;  // the object grant for the generation of `layout`
};

// Whether that is what the MDS answers of an inode that is there no more, or only for others.
inline bool isGone(int error) {
  return error == ENOENT || error == ESTALE;
}

struct LookedUp {
  std::optional<Node> node;  // nothing: there is no such name
  bool keepName = false;     // that may be kept until it is recalled
  InodeId directory = {};    // in which it was looked up
  // The entry is delegated, but it names a file on another MDT, and so `keepName` is false. The
  // kernel learns of a new owner only from a lookup, and that MDT recalls no entry for it.
  bool foreignFile = false;
};

struct DirEntry {
  std::string name;
  uint64_t cookie = 0;
  Node node;
  std::optional<std::string> data = {};  // see Node
};
struct DirPage {
  std::vector<DirEntry> entries;
  std::string names;  // or these, packed
  bool end = false;
  bool keepNames = false;  // until they are recalled
  uint64_t next = 0;       // beside `end`: another MDT has what follows this cookie
  InodeId directory = {};
  bool whole = false;  // this one reply has all entries of the directory, apart from its snapshots
  bool omitsSnapshots = false;  // false: the MDS is too old to leave them out
  bool isSoleClient = false;    // no other client has a delegation of the directory
  uint32_t clients = 0;         // that have one; 0: the MDS does not say

  bool isEmpty() const { return entries.empty() && names.empty(); }
};

struct FsStats {
  uint64_t totalBytes = 0, freeBytes = 0, availableBytes = 0;
  uint64_t files = 0, freeFiles = 0;
};

struct OpenFile {
  InodeId inode;
  bool writing = false;
  bool executing = false;
};

// ---- mutations: what Session.execute carries (protocol/changes.h) ----

using Operation = ClientOperation;
using trainfs::CreateOp, trainfs::UnlinkOp, trainfs::RmdirOp, trainfs::RenameOp;
using trainfs::kAnyMdt, trainfs::Opening;

struct Outcome {
  std::optional<Node> node;            // the inode concerned, where there still is one
  std::optional<Node> exchanged = {};  // for that one, and now has its old name
  bool keepName = false;               // a new name, until it is recalled
  bool keepNames = false;              // of a new directory, which has none
  InodeId removed;                     // has lost a name, and may be gone
  std::vector<Node> directories = {};  // that have gained or lost one, as they are since
  bool resent = false;  // an earlier answer may be lost, and only the first one knows `removed`
  bool local = false;   // of a create: the MDS learns of the inode later, see AsyncDirops
};

// A lock that is asked for, to give up by.
struct LockWait;

template <typename T>
using Answer = std::function<void(Result<T>)>;

// What the session tells the rest of the client. Called on the MDS thread; must not block.
class MdsEvents {
 public:
  virtual ~MdsEvents() = default;
  // A new session, or (fresh = false) the old one resumed at a server that may have restarted.
  // `removed`: open inodes that a new session does not have, for others have removed them.
  virtual void sessionOpened(SessionId session, uint32_t epoch, bool fresh,
                             std::vector<InodeId> removed) = 0;
  // An earlier process of this mount had a session with that MDT, and its lease lasts that long.
  // Comes before all other events.
  virtual void sessionInherited(uint16_t mdt, BootClock::time_point until) {}
  // The map may list only the OSTs that changed since the last call for its MDT.
  virtual void mapChanged(ClusterMap map) = 0;
  // Another client is about to change this. `done` may be called from any thread, once, when
  // nothing of it is kept any more: with the inodes concerned.
  using Forgotten = std::function<void(std::vector<InodeId>)>;
  virtual void recalled(uint16_t mdt, const std::vector<Recall>& recalls, Forgotten done) = 0;
  // Others keep pages of a file that is written here: MdsClient::wrote is to be called from now on.
  virtual void tellWrites(InodeId inode) = 0;
  // Another client has extended a file that is open here. `done` may be called from any thread,
  // once, when mappings reach that far: with whether any handle can be mapped.
  virtual void grown(InodeId inode, uint64_t sizeBytes, std::function<void(bool)> done) {
    done(false);
  }
  // How the file is open at this moment.
  virtual OpenFile uses(InodeId inode) { return {inode}; }
  // What was written of the file here, and not reported. At once.
  virtual ReportOp written(InodeId inode) = 0;
  // The OSTs are to have all of that. `done` may be called from any thread, once, when they do.
  virtual void writeBack(InodeId inode, std::function<void()> done) = 0;
  // That would wait for an OST that is down.
  virtual bool isWriteBackStuck(InodeId inode) { return false; }
  virtual bool hasBufferedWrites() { return false; }  // of any file
  // The MDS has answered: until then nobody else changes what this client keeps. After each
  // sessionOpened, and whenever the session was renewed.
  virtual void trusted(uint16_t mdt, BootClock::time_point until) = 0;
  // That time has come without another answer.
  virtual void lapsed(uint16_t mdt) = 0;
  // With MdsClientOptions::idles: the session has had no call for `unusedFor`, and is about to give
  // up its lease. Returns the open files that the MDS may not know, or nothing to keep the lease.
  virtual std::optional<std::vector<OpenFile>> beginIdle(uint16_t mdt,
                                                         BootClock::duration unusedFor) {
    return openFiles(mdt);
  }
  // What was cached before the session became idle may be stale. Comes before endIdle().
  virtual void delegationsLost(uint16_t mdt) { lapsed(mdt); }
  // The session has a lease again. If that takes long, lapsed() comes first.
  virtual void endIdle(uint16_t mdt) {}
  // The MDT refuses the client's key. Its session is lost, and the next one will be fresh.
  virtual void denied(uint16_t mdt) {}
  // The outcome of a mutation is now final that a soft mount has failed after sending it.
  virtual void forgetLateMutation() {}
  // See ClientCallback.pauseWrites in mds.capnp. `done` may be called from any thread, once.
  virtual void pauseWrites(InodeId inode, bool sync, std::function<void(bool)> done) {
    done(false);
  }
  // The MDS wants the hold of a directory back, see AsyncDirops.
  virtual void holdRecalled(InodeId directory) {}
  // The MDS may not have what the client has cached for these changes. With `error` 0 only their
  // times differ.
  virtual void batchDiverged(const std::vector<BatchedChange>& changes, int error) {}
  // Every file of that MDT that is open here: from now on that is what its MDS knows.
  virtual std::vector<OpenFile> openFiles(uint16_t mdt) = 0;
  // Those among them, which the MDS learns now if it did not know.
  virtual std::vector<OpenFile> openAmong(const std::vector<InodeId>& inodes) = 0;
  // Every lock that was granted in the session with that MDT, for a server that has lost them.
  virtual std::vector<FileLock> heldLocks(uint16_t mdt) = 0;
};

struct MdsClientOptions {
  std::vector<HostPort> servers;  // of MDT0, which tells of the others
  std::string fsname;
  std::string clientName;
  bool readOnly = false;
  bool writesBack = false;  // see WriteBack
  bool soft = false;
  std::chrono::milliseconds softTimeout{60'000};
  Statistics* statistics = nullptr;  // outlives the client; null: nobody counts
  std::string node = {}, rack = {};  // where the client is; the MDS places files by it
  bool asyncDirops = false;          // see AsyncDirops; not with `soft`
  std::shared_ptr<auth::Keyring> keyring = {};  // null: no key, ever
  std::shared_ptr<GrantTable> grants = {};      // gets the grants of all replies; may be null
  bool rootQuota = false;                       // limits on space apply to root's writes too
  // What a successor needs goes here, and a predecessor's sessions are resumed. It outlives the
  // client, and may be null.
  RecordFile* records = nullptr;
  std::string uuid = {};  // that the file system must have; empty: any
  bool takesPartialMap = false;    // see ChainDemand; not with `records`
  bool allowsWriteBehind = false;  // see MdsClient::writesBehind(); not with `soft`
  // Sessions renew half as often, and not at all while they are unused. Not with a kernel cache.
  bool idles = false;
  // The MDS ends the sessions as soon as this process exits: see SessionLifeline. Not with `records`.
  bool hasLifeline = false;
  // For a simulator: runs the body of the MDS thread on a loop of its own. Empty: a thread does.
  std::function<void(std::function<void(MdsLoop&)> body)> startLoop = {};
};

// Why there is no session yet.
struct NoSession {
  std::string reasons;  // in words, one for each server
  // All servers are of another file system or version: unlike one that is away or full, they will
  // not be the right ones soon.
  bool wrongServers = false;
  bool denied = false;  // they refuse the client's key, or a client without one
};

// A method of the Mds interface that the mount calls on behalf of a tool.
struct ToolQuery {
  enum class Method : uint8_t { kStatus, kQuotas, kActivity };
  Method method = Method::kStatus;
  uint16_t mdt = 0;
  uint16_t quotaKind = 0;  // rpc::QuotaKind
  uint32_t first = 0, most = 1;
  std::chrono::milliseconds timeout{5'000};
  // Of activity::Query.
  std::string job = {};
  uint64_t profile = 0;
  std::optional<uint32_t> uid = {};
  StatusSections sections = kStatusAll;
};

class AsyncDirops;
struct MdsCall;

class MdsClient {
 public:
  static std::unique_ptr<MdsClient> create(MdsClientOptions options, MdsEvents& events);
  virtual ~MdsClient() = default;
  // Starts the thread, which looks for the servers at once: from now on `events` is told.
  virtual void start() = 0;
  // Ends the thread. What is unanswered is dropped, what is handed over from then on fails with
  // ESHUTDOWN.
  virtual void stop() = 0;
  // Halts the thread for good, and fails nothing: the process is about to exit.
  virtual void freeze() {}

  // Waits until there is a session with MDT0, or it is denied. Nothing: there is one.
  virtual std::optional<NoSession> waitForSession(std::chrono::milliseconds patience) = 0;
  // Waits until every mutation handed over before has been answered, then ends the session: the MDS
  // need not wait for its lease to run out. False: not within `patience`.
  virtual bool end(std::chrono::milliseconds patience) = 0;
  // Call before end() if no change can still reach an OST. The MDS then skips the fence.
  virtual void noteDataSettled() {}
  // The session may be over: an OSS says so. Asks the MDS now instead of at the next renewal.
  virtual void checkSession() = 0;
  // Gets a lease for each idle session. A call does that only for its own MDT.
  virtual void wake() {}
  // Where MDT0 is served, as far as the client knows now. Asks nobody.
  virtual void servers(Answer<std::vector<HostPort>> answer) = 0;
  // The UUID of the file system; empty if its servers report none. Sends no request.
  virtual void uuid(Answer<std::string> answer) { answer(std::string()); }
  // Answers with the method's results as a flat Cap'n Proto message. It opens no session. ENODEV: no
  // such MDT. ETIMEDOUT. EACCES: refused. EAGAIN: too many at once. EIO: any other failure.
  virtual void query(ToolQuery query, Answer<std::string> answer) { answer(Errno(EOPNOTSUPP)); }

  // Runs what makes calls that nobody waits for: now, or with more of the kind within 10 ms, or at
  // hurry().
  virtual void soon(std::function<void()> calls) = 0;
  virtual void hurry() = 0;

  // kUrgent: for what a recall waits on; has slots that ordinary mutations cannot use up.
  enum class Urgency { kOrdinary, kUrgent };
  virtual void execute(Identity identity, Operation op, Answer<Outcome> answer,
                       Urgency urgency = Urgency::kOrdinary) = 0;

  // Sends a call that its maker encodes and decodes (mds_question.h) to the MDT that it names. It
  // does not wait for local changes. The default fails it with EOPNOTSUPP.
  virtual void call(std::unique_ptr<MdsCall> call);

  // The file system's parameter write-behind is set, and this mount has not opted out. It can
  // change at any time. Any thread; takes no lock.
  virtual bool writesBehind() const { return false; }
  // The file system's parameter trash; 0: it is off. Likewise.
  virtual uint64_t trashSeconds() const { return 0; }
  // Null if the mount can make no local changes.
  virtual AsyncDirops* asyncDirops() { return nullptr; }
  // Runs `next` when this client's local changes of the inode or its entries are durable, or have
  // failed. Every request below waits for those that it depends on.
  virtual void afterLocalChanges(InodeId inode, std::function<void()> next) { next(); }

  // Answers when it is known of every change of the inode that has failed whether it happened; EIO:
  // not within softTimeout. Asks nobody.
  virtual void settled(InodeId inode, Answer<Done> answer) = 0;

  virtual void lookup(InodeId parent, std::string name, Answer<LookedUp> answer) = 0;
  virtual void getattr(InodeId inode, Answer<Node> answer) = 0;
  // The same without waiting for an OST that is down: the node may be `estimated`.
  virtual void getattrOrEstimate(InodeId inode, Answer<Node> answer) {
    getattr(inode, std::move(answer));
  }
  // The same before the kernel reads pages that it keeps, although others may write the file.
  // Without Node::mayFill it must forget them at once.
  virtual void getattrToFill(InodeId inode, Answer<Node> answer) = 0;
  // Something was written: answers when nobody keeps pages from before. False: need not be called
  // any more, until MdsEvents::tellWrites.
  virtual void wrote(InodeId inode, Answer<bool> answer) = 0;
  // A write has extended the file: answers when the other clients that have it open know. False:
  // need not be called any more, until MdsEvents::written.
  virtual void grew(InodeId inode, uint64_t sizeBytes, Answer<bool> answer) = 0;
  virtual void readdir(InodeId inode, uint64_t cookie, uint32_t entriesMax, Listed listed,
                       Answer<DirPage> answer) = 0;
  virtual void readlink(InodeId inode, Answer<std::string> answer) = 0;
  // What the MDT has of a file's data: where it ends, zeros follow.
  virtual void read(InodeId inode, Answer<std::string> answer) = 0;
  virtual void getxattr(InodeId inode, std::string name, Answer<std::string> answer) = 0;
  virtual void listxattr(InodeId inode, Answer<std::vector<std::string>> answer) = 0;
  // A page of the inode's names below `root`, after `after`.
  virtual void names(InodeId inode, InodeId root, NameCursor after, Answer<NamesPage> answer) = 0;
  // Within the quota of `project`, or of the whole file system if that is 0.
  virtual void statfs(uint32_t project, Answer<FsStats> answer) = 0;
  virtual void open(OpenFile file, Answer<Node> answer) = 0;
  virtual void release(InodeId inode, Answer<Done> answer) = 0;
  virtual void instantiate(InodeId inode, uint8_t component, Answer<Node> answer) = 0;

  // `waits`: until it is granted, or given up; otherwise EAGAIN when it cannot be had now.
  virtual std::shared_ptr<LockWait> lock(const FileLock& lock, bool waits, Answer<Done> answer) = 0;
  // Of a lock that waits. Its answer comes soon: EINTR, or that it had been granted before.
  virtual void giveUp(std::shared_ptr<LockWait> wait) = 0;
  // Ends a wait that an earlier process has begun. It succeeds if the lock was granted before.
  virtual void giveUpInherited(const FileLock& lock, uint64_t wait, Answer<Done> answer) {
    answer(Errno(EINTR));
  }
  virtual void unlock(const FileLock& lock, Answer<Done> answer) = 0;
  // The lock of another owner that this one would have to wait for, if there is one.
  virtual void testLock(const FileLock& lock, Answer<std::optional<FileLock>> answer) = 0;
};

}  // namespace trainfs::client
