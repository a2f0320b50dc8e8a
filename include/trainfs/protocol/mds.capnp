# The wire between clients, OSSes, tools and an MDS. Prose: docs/formats/mds-rpc.md.
#
# What a POSIX caller can provoke is an `error` field (errno, 0 = done); an exception means a broken peer,
# a lost connection or a server that cannot answer now (not the leader, shutting down, overloaded, an OST
# that is needed is away): look for the leader, resume the session and resend with the same slot and
# sequence. A call on a session that was evicted is an exception, too: resuming then says ESTALE.
@0xc19a5b1b0a7e4f11;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("trainfs::rpc");

using Config = import "cluster_config.capnp";
using Oss = import "oss.capnp";
using Replicas = import "replica.capnp";
using Peers = import "mdt_peer.capnp";

const protocolVersion :UInt32 = 4;  # at floor 0; the reply to `hello` adds the MDT's floor (src/protocol/hello.h)
const releasesMax :UInt32 = 256;
const grantsMax :UInt32 = 256;

interface Mds {
  # The bootstrap interface of every MDS. src/mds/server/admission/method_rights.cc says who may call each method; where a comment
  # below names ports, it describes connections without a key. A refusal is EPERM, or an exception if the method has no `error`.

  hello @0 (protocolVersion :UInt32, highestLevel :UInt32, expected :Replicas.FileSystemId, policyVersion :UInt64,
            withCondition :Bool)
      -> (protocolVersion :UInt32, fsname :Text, mdtIndex :UInt16, servers :List(Text), term :UInt64,
          highestLevel :UInt32, floor :UInt32, appliedIndex :UInt64, identity :Replicas.FileSystemId, policy :Data,
          clockMilliseconds :Int64, elected :Bool, condition :Replicas.ReplicaCondition);
  # elected: it is the Raft leader, even if it does not serve yet. condition: only with `withCondition`.
  # clockMilliseconds: the server's time since 1970; 0: an older server.
  # policy, here and elsewhere: the authentication policy (src/auth/policy.h) if it is newer than `policyVersion`, otherwise
  # empty. A client key gets only the part that clients need.
  # expected: what the caller remembers of this MDT, if anything. identity: the server's; see src/protocol/identity.h.
  # appliedIndex: how much of the log this replica has applied.
  # highestLevel: the highest feature level that the sender's program supports. floor: the MDT refuses sessions and
  # registrations on a connection that has reported a lower level, or none.
  # servers: HOST:PORT of every replica of this MDT, the one that leads first; empty if there is only one. The one that
  # leads answers what follows, and the others say DISCONNECTED. term: in which this one leads, as far as it knows; 0: it
  # does not. Whoever leads in a later term has replaced it.

  openSession @1 (request :SessionRequest) -> (opened :SessionOpened) $Cxx.allowCancellation;

  registerOst @2 (request :Oss.OstRegistration, control :Oss.OssControl)
      -> (error :UInt16, message :Text, lease :Oss.OstLease, chainVersion :UInt32,
          termMilliseconds :UInt32, chains :Oss.ChainUpdate, grantEra :UInt64, registration :UInt64);
  # registration: for Oss.OstRenewal. 0: the server takes no batches of renewals.
  # chains: from MDT0. The OST applies it, and the grant era (OssControl.setGrantEra), before it uses the lease.
  # error: EEXIST (that index belongs to another target), ESTALE (an older copy of the target: see OstRegistration.start),
  # EINVAL (wrong fsname or malformed), EBUSY (the target is
  # registered at another address or other ports, and may be served there until that lease is over: try again).
  # `message` says it in words. The lease lasts termMilliseconds from the sending of the last answered registration or renewal;
  # after that the OSS executes nothing for this OST until it has registered again. A registration starts with
  # no known session: every one is checked again (OstLease.checkSession), evicted ones are found out that way.

  status @3 (query :StatusQuery) -> (status :ClusterStatus);
  # For tools; needs no session. With a query, the reply is one page. Without one, it has all sections.

  # ---- the changelog, for tools: what has changed, for those who registered (docs/formats/mds-rpc.md) ----
  # All of it, and what sets quotas, is EPERM for connections from ports from 1024 on.

  changelog @4 (first :UInt64, most :UInt32) -> (changes :List(Change), last :UInt64, error :UInt16);
  # Records from `first` on, or from the oldest that is there; at most 4096. last: the newest there is, 0: none yet.

  changelogUsers @5 () -> (users :List(ChangelogUser), last :UInt64, error :UInt16);

  registerChangelog @6 (name :Text) -> (error :UInt16, user :UInt32);
  # EEXIST: the name (unless empty) is taken. EMFILE: 64 are registered. ENAMETOOLONG: over 255 bytes.

  deregisterChangelog @7 (user :UInt32) -> (error :UInt16);  # ENOENT

  clearChangelog @8 (user :UInt32, upTo :UInt64) -> (error :UInt16);
  # The user needs no record up to this one, 0: up to the newest. ENOENT. EINVAL: beyond the newest.

  # ---- quotas, for tools (docs/formats/mds-rpc.md) ----

  quotas @9 (kind :QuotaKind, first :UInt32, most :UInt32)
      -> (quotas :List(Quota), graceBytesSeconds :UInt64, graceInodesSeconds :UInt64);
  # Who has used something or has a limit, by id, from `first` on; at most 4096. The graces of this kind.

  setQuota @10 (kind :QuotaKind, quota :Quota) -> (error :UInt16);
  # The four limits; what is used and since when is not looked at. EINVAL: a hard limit below its soft one.

  setQuotaGrace @11 (kind :QuotaKind, bytesSeconds :UInt64, inodesSeconds :UInt64) -> (error :UInt16);
  # How long more than a soft limit may be used. EINVAL: more than 2^32 - 1 seconds.

  # ---- replicas of this MDT (docs/formats/mds-rpc.md) ----
  # What follows is EPERM for connections from ports from 1024 on.

  replica @12 (fsname :Text, mdtIndex :UInt16, from :Replicas.Member, to :UInt64, identity :Replicas.FileSystemId)
      -> (error :UInt16, message :Text, replica :Replicas.Replica, takesOneWay :Bool);
  # Any server answers. EINVAL: it has another target than `to`, or of another file system or MDT.
  # takesOneWay: the caller may send `OneWay` messages on this connection from now on.

  replicas @13 () -> (error :UInt16, status :ReplicaStatus);
  # Any server answers, of itself and what it knows.

  addReplica @14 (address :Text) -> (error :UInt16, message :Text);
  # HOST:PORT of a server whose target was made with `mkfs.trainfs --replica`. Answers when it has a copy and a vote.
  # EBUSY: another change is under way. EEXIST: it is one already. EINVAL: it cannot be one. EHOSTUNREACH, ETIMEDOUT.

  removeReplica @15 (replica :UInt64) -> (error :UInt16, message :Text);
  # ENOENT. EINVAL: it is the only one, or leads. EBUSY: another change is under way, or of those that would be left not more
  # than half answer.

  handOver @16 (replica :UInt64) -> (error :UInt16, message :Text);
  # That one shall lead; 0: any other. Answers when this one does not any more. ENOENT; ETIMEDOUT: it still does.

  checkStore @17 () -> (error :UInt16, check :Check);
  # Any server answers, of its copy as it is now. OVERLOADED: it is being checked already.

  checkObjects @18 () -> (error :UInt16, check :Check);
  # Whether the OSTs have the objects of all files, and no others.

  mendStore @19 () -> (error :UInt16, check :Check);
  # What is wrong in the metadata, as in `checkStore`, and is put right where it can be. Clients then forget all they keep.

  # ---- other MDTs (docs/formats/mds-rpc.md): EPERM for connections from ports from 1024 on ----

  registerMdt @20 (fsname :Text, id :UInt64, servers :List(Text), status :TargetStatus,
                   identity :Replicas.FileSystemId, policyVersion :UInt64)
      -> (error :UInt16, message :Text, mdts :List(Oss.Mdt), layout :Data, featureLevel :UInt32, policy :Data);
  # MDT0 answers, every few seconds. id: of its metadata, made by mkfs. mdts: all that there are. layout: the root's default, a
  # layout record (docs/formats/layout.md). EINVAL: wrong fsname, or this is not MDT0. EEXIST: that index belongs to other
  # metadata.

  peer @21 (fsname :Text) -> (error :UInt16, peer :Peers.MdtPeer);

  config @22 () -> (error :UInt16, keeper :Config.ConfigKeeper);
  # Pools and parameters, to be changed or followed. MDT0 answers; another one: EINVAL.

  checkNames @23 () -> (error :UInt16, check :Check);
  # Whether names and inodes that different MDTs have know of each other. EPERM as with `checkObjects`.

  mendObjects @24 () -> (error :UInt16, check :Check);
  # Removes objects that are certain to be no file's. EPERM likewise.

  mendNames @25 () -> (error :UInt16, check :Check);
  # What `checkNames` finds, and is put right where it can be. EPERM likewise.

  statistics @26 (osts :List(UInt32)) -> (error :UInt16, mdt :Text, osts :List(OstStatistics));
  # What was asked of this MDT, and of the OSTs of these indexes, since their servers were started (docs/formats/stats.md).
  # EPERM likewise.

  upgrade @27 (step :UpgradeStep, level :UInt32, allowDownOsts :Bool) -> (error :UInt16, status :LevelStatus);
  # One step towards a feature level (docs/design/metadata.md). Every step can be repeated. EBUSY: `status` has
  # blockers, and nothing was changed. EINVAL: `activate` on another MDT than MDT0. EPERM likewise.

  evictSession @28 (session :UInt64) -> (error :UInt16);
  # Replies when the session has ended durably, or at once if it does not exist. EPERM likewise.

  ostAdmin @29 () -> (error :UInt16, admin :Oss.OstAdmin);
  # The leader replies. EPERM likewise.

  chainKeeper @30 () -> (error :UInt16, keeper :Oss.ChainKeeper);
  # MDT0 replies; another MDT: EINVAL. EPERM likewise.

  # ---- relocation, from feature level 5 on. The leader of any MDT replies. EPERM likewise. ----

  managerService @31 () -> (error :UInt16, service :Capability);  # ManagerService in manager.capnp
  drainService @32 () -> (error :UInt16, service :Capability);    # DrainService in drain.capnp
  tierService @33 () -> (error :UInt16, service :Capability);     # TierService in tiers.capnp

  # ---- keys, from feature level 6 on (docs/design/security.md). EPERM likewise. ----

  keyService @34 () -> (error :UInt16, service :Capability);  # KeyService in keys.capnp; another MDT than MDT0: EINVAL

  authStatus @35 () -> (error :UInt16, status :AuthStatus);
  # Any server replies, about itself.

  activity @36 (query :AnyPointer) -> (error :UInt16, activity :AnyPointer);
  # ActivityQuery and ActivityView in activity.capnp, at any feature level. The leader of MDT0 replies; another MDT: EINVAL.
  # A client key gets only the jobs and profiles of mounts with that key. Without a key, and from a port from 1024 on: EPERM.

  # ---- recovery checkpoints, from feature level 7 on (docs/design/recovery.md). The leader replies. EPERM likewise. ----

  dumpStore @37 (keepSeconds :UInt32) -> (error :UInt16, copy :Replicas.StoreCopy);
  # The store at one moment. For `keepSeconds` from now on, the MDT keeps the objects that moves replace.
  # EOPNOTSUPP: the feature level is too low. EBUSY: the store is being copied already.

  releaseReplaced @38 (keys :List(Data)) -> (error :UInt16);
  # A dump that has these `Y` keys, at most 1,024, is stored safely. Their objects become garbage.

  compareObjects @39 (discard :Bool) -> (error :UInt16, check :Check);
  # How the OSTs differ from the checkpoint that this MDT was recovered from (fsck/recovery_check.h).
  # discard: destroys the objects that belong to no file. ENODATA: it was never recovered.

  reportDiskFault @40 (index :UInt32, uuid :Text, fault :Text) -> ();
  # Why this target does not register. An OSS repeats it every few seconds. Ignored if the OST is unknown or registered.

  changelogPosition @41 (first :UInt64, recallHolds :Bool)
      -> (error :UInt16, writers :List(UInt64), next :UInt64, last :UInt64, history :Text);
  # A page of the files with a write mark, from the inode `first` on: 0 at first, then `next` until that is 0. The last page
  # has `last` and `history` (docs/formats/mds-rpc.md). recallHolds: the MDS first recalls the held directories.
  # EOPNOTSUPP: the feature level is below 10. EAGAIN: another MDT has not committed a cross-MDT transaction yet. EPERM likewise.
}

struct AuthStatus {
  mode @0 :UInt8;            # auth::Mode, as this server enforces it
  policyVersion @1 :UInt64;
  key @2 :Text;              # the name of this server's key; empty: it has none
  keyFile @3 :Text;          # where it looks for one
  peers @4 :List(AuthPeer);  # its connections from mounts, OSSs and other MDSs, and its sessions that are not connected
}

struct AuthPeer {
  kind @0 :Text;             # "client", "oss", "replica", "mdt" or "manager"
  name @1 :Text;
  host @2 :Text;             # empty: not connected
  key @3 :Text;              # empty: it has none, or is not connected
  keyId @4 :UInt64;          # 0: it has no key
  generation @5 :UInt32;
  authority @6 :UInt64;
}

enum UpgradeStep {
  check @0;                # only reports what blocks `raiseFloor`
  raiseFloor @1;           # if nothing blocks it, this MDT refuses programs below the level from now on
  activate @2;             # if every MDT has that floor, MDT0 makes it the level of the file system
}

struct LevelStatus {
  floor @0 :UInt32;
  level @1 :UInt32;
  highestLevel @2 :UInt32;           # of the server that replies
  blockers @3 :List(UpgradeBlocker); # at most 1,000
  blockerCount @4 :UInt32;           # including those that are not listed
}

struct UpgradeBlocker {
  kind @0 :Text;           # "replica", "mdt", "ost" or "client"
  name @1 :Text;
  reason @2 :Text;         # what is wrong and what to do
  transient @3 :Bool;      # it may clear by itself within seconds
}

struct OstStatistics {
  # error: ENOTCONN, it does not serve; ETIMEDOUT; EOPNOTSUPP, an older server.
  error @0 :UInt16;
  text @1 :Text;
}

interface Check {
  # Goes on for as long as this is held.

  next @0 () -> (problems :List(Text), seen :UInt64, end :Bool);
  # What was found since the last answer, a line each, and how many records or objects were looked at in all.
}

struct ReplicaStatus {
  self @0 :Replicas.Member;
  fsname @1 :Text;
  mdtIndex @2 :UInt16;
  leader @3 :UInt64;         # 0: none is known
  members @4 :List(Replicas.Member);
  appliedIndex @5 :UInt64;   # of the log
  term @6 :UInt64;
  identity @7 :Replicas.FileSystemId;
}

enum QuotaKind {
  user @0;
  group @1;
  project @2;              # project 0, which whatever has no other is of, has no limits and is not counted
}

struct Quota {
  id @0 :UInt32;
  bytes @1 :QuotaOf;       # allocated ones
  inodes @2 :QuotaOf;
}

struct QuotaOf {
  used @0 :UInt64;
  soft @1 :UInt64;         # 0: no limit
  hard @2 :UInt64;         # 0: no limit
  graceEnds @3 :Int64;     # more than `soft` is used: until then, in seconds since 1970; else 0
}

struct Change {
  index @0 :UInt64;          # from 1, without gaps
  type @1 :UInt8;            # Lustre's number: 1 CREAT, 2 MKDIR, 3 HLINK, 4 SLINK, 5 MKNOD, 6 UNLNK, 7 RMDIR, 8 RENME,
                             # 11 CLOSE, 12 LYOUT, 13 TRUNC, 14 SATTR, 15 XATTR, 17 MTIME
  time @2 :Time;
  lastLink @3 :Bool;         # UNLNK, RMDIR, RENME: the last link of `target` went
  hasOwner @4 :Bool;
  uid @5 :UInt32;
  gid @6 :UInt32;
  target @7 :UInt64;         # RENME: what was replaced; 0: nothing
  parent @8 :UInt64;
  name @9 :Text;             # the new one
  source @10 :UInt64;        # RENME: what moved
  sourceParent @11 :UInt64;
  sourceName @12 :Text;
  xattr @13 :Text;
}

struct ChangelogUser {
  id @0 :UInt32;
  name @1 :Text;
  cleared @2 :UInt64;        # every record up to this one
  idleSeconds @3 :UInt64;    # since it registered or cleared something
}

struct SessionRequest {
  fsname @0 :Text;
  clientName @1 :Text;         # host name and mount point, for messages
  callback @2 :ClientCallback;
  resumeId @3 :UInt64;         # 0: a new session
  resumeEpoch @4 :UInt32;
  opens @5 :List(OpenFile);
  # resume: every file that this client has open. A file counts as open for writing until the report that says
  # otherwise is answered.
  readOnly @6 :Bool;
  resumption @7 :UInt64;
  # Grows with each attempt of this client, so that one that was long on its way cannot take the session back to a
  # connection that the client has left. 0: not counted.
  locks @8 :List(FileLock);
  # resume: every lock that this client was granted. A server that has not lost them looks past the list; after a
  # restart it gives them back.
  creates @9 :List(Unanswered);
  # resume: creates that open the file and have not been answered. Those that were executed have it open.
  reclaim @10 :Reclaim;
  # resume: all by which this client keeps anything. A server that has not lost it looks past that. Absent: the client
  # cannot say, and a server that has lost it recalls `everything` before another client changes anything.
  writesBack @11 :Bool;        # new: the client answers writes before the OSTs have them, see ClientCallback.written
  takesMapUpdates @12 :Bool;   # the client understands SessionOpened.mapUpdate and ClientCallback.mapUpdated
  mapDigest @13 :UInt64;       # MapUpdate.digest of the last update that it applied, from any leader of this MDT; 0: none
  node @14 :Text;              # where the client is, by the names in Ost; at most 255 bytes each, may be empty
  rack @15 :Text;
  wantsLifeline @16 :Bool;     # see SessionOpened.lifelineToken
  lifeline @17 :Lifeline;      # opens no session, and the other fields are not set: this connection becomes a lifeline
  takesPartialMap @18 :Bool;   # with takesMapUpdates: the server may send only the chains and OSTs that the client uses
  usedChains @19 :List(UInt32);  # those of its partial map, from any leader of this MDT; an OST by its index
  chainDigest @20 :UInt64;     # MapUpdate.chainDigest of the last update that it applied, from any leader of this MDT; 0: none
}

const idleOpensMax :UInt32 = 1024;

struct Lifeline {
  # A second connection of a session, which carries nothing after this call. The client sets one of the two sockets to be
  # reset when it is closed. If one connection is then reset and the other closed in order, the client's process has
  # exited, and the MDS ends the session at once. The reply has only `error`.
  session @0 :UInt64;
  token @1 :UInt64;
  resetsMain @2 :Bool;         # true: the session's own connection is the one that will be reset; false: this one
  port @3 :UInt16;             # the client's port of this connection; with `resetsMain` the MDS must see the same
}

struct Reclaim {
  # May name more than is kept, never less. A list of more than 131,072 makes it count as absent.
  delegations @0 :List(Delegation);
  filled @1 :List(UInt64);     # files of which it was told `mayFill`

  struct Delegation {
    directory @0 :UInt64;      # was the `lease` of a Node, or names of it may be kept
    newest @1 :UInt64;         # the greatest inode number of those nodes; 0: there was none
  }
}

struct Unanswered {
  slot @0 :UInt16;
  sequence @1 :UInt64;
}

struct OpenFile {
  inode @0 :UInt64;
  writing @1 :Bool;
  executing @2 :Bool;      # a process runs it as a program
  grant @3 :UInt64;        # with a key that needs grants: proves that this session could open it
}

struct SessionOpened {
  error @0 :UInt16;
  # EINVAL: wrong fsname. ESTALE: the session to resume has ended; open a new one. EAGAIN: try again later
  # (too many sessions).
  message @1 :Text;
  session @2 :Session;
  id @3 :UInt64;
  epoch @4 :UInt32;
  termMilliseconds @5 :UInt32;  # renew more often than this, or be evicted
  map @6 :ClusterMap;
  removed @7 :List(UInt64);
  # Of a new session: inodes among `opens` that have no name any more and were not kept for this client. They are not
  # open in this session, and their objects are gone or will go: nothing of them may be sent to an OST any more.
  term @8 :UInt64;              # in which this server leads
  writesBack @9 :Bool;         # as it was asked for, if the server knows what that is
  mapUpdate @10 :MapUpdate;
  # Replaces `map` if the client set `takesMapUpdates` and the server understands that. It is either whole or applies to the
  # map with the client's `mapDigest`; its `base` is 0.
  mayIdle @11 :Bool;            # see Session.renew
  lifelineToken @12 :UInt64;    # valid for one Lifeline while the session stays on this connection; 0: none
  peerPort @13 :UInt16;         # with a token: the client's port as the server sees it
}

interface ClientCallback {
  # Implemented by the client, called by the MDS. Must never wait for this client's own requests.

  recall @0 (recalls :List(Recall)) -> (opens :List(OpenFile));
  # Another client is about to change this: report what was written of it, forget it, then answer with what of it is open.
  # What is opened later is told to the MDS, unless the client was told again that it may keep it.

  mapChanged @1 (map :ClusterMap) -> ();

  written @2 (inode :UInt64) -> (report :Report);
  # What this client has written of a file and not reported; from its memory, at once. With `writesBack` when the OSTs
  # have all of that, and nobody is told about the file before.

  tellWrites @3 (inode :UInt64) -> ();
  # Another client keeps pages of a file that this one writes: before a caller hears that a write has ended, it is
  # told by `wrote`.

  mapUpdated @4 (update :MapUpdate) -> ();
  # Replaces `mapChanged` for a client that got SessionOpened.mapUpdate. At most one call is in flight per client; changes
  # made meanwhile are combined in the next. The first call can overtake the reply to `openSession`: the client then applies
  # it after that reply. A client that cannot apply an update throws, and the server sends a whole one.

  grown @5 (inode :UInt64, sizeBytes :UInt64) -> (wanted :Bool);
  # Another client has extended a file that this one has open. Replies when mappings reach that far. wanted false: none of
  # its descriptors can be mapped.

  uses @6 (inode :UInt64) -> (writing :Bool, executing :Bool);
  # How the file is open at this moment. Replies at once. After `writing` false, the next open for writing calls `open`.

  recallHold @7 (directory :UInt64) -> ();
  # Replies at once. The client stops changing the directory locally and ends the hold with a batch, even if it does not know
  # of one. The call can overtake the reply to `holdDirectory`.

  pauseWrites @8 (inode :UInt64, sync :Bool) -> (paused :Bool);
  # The file's layout is about to change. The client finishes its writes in flight, syncs them if `sync`, reports, and replies.
  # It writes again only after a reply to Session.currentLayout. paused false: it does not know the file yet; ask again.
}

struct Recall {
  kept @0 :Kept;
  inode @1 :UInt64;            # everything: 0
  name @2 :Text;               # names: the one concerned; empty: all
}

enum Kept {
  names @0;                    # one of a directory, there or absent; or all
  attributes @1;               # of an inode, and its extended attributes
  data @2;                     # of a file: these, its layout and its contents
  directory @3;                # names, and `data` of all that is kept by that directory's delegation (Node.lease)
  everything @4;
}

interface Session {
  # Dropping the last reference does not end the session; `end` or a missed renewal does.
  # took: nanoseconds from when the server had the request to its answer, for the client's figures; 0: not told.

  execute @0 (slot :UInt16, sequence :UInt64, identity :Identity, op :Operation)
      -> (reply :Reply, took :UInt64, disk :UInt64);
  # A change of the name space, durable when answered. Exactly once: (slot, sequence) names the request;
  # the same again gives the stored reply. One request in flight per slot; sequence grows by one.
  # disk: what of `took` it was with the log and the store.

  lookup @1 (parent :UInt64, name :Text) -> (error :UInt16, node :Node, keepName :Bool, took :UInt64);
  # keepName: until the name is recalled (`names` of the parent), the answer stays true, ENOENT as well.
  getattr @2 (inode :UInt64, filling :Bool, mayEstimate :Bool)
      -> (error :UInt16, node :Node, mayFill :Bool, took :UInt64);
  # mayEstimate: see Node.estimated. Without it, the call fails with OVERLOADED while the size is unknown.
  # filling: for pages that the kernel keeps, of an old handle or a mapping, although others write the file. mayFill: they
  # are recalled (`data`) before the next write is answered to its caller.
  readdir @3 (inode :UInt64, cookie :UInt64, entriesMax :UInt32, namesOnly :Bool, withData :Bool, mayOmitSnapshots :Bool)
      -> (error :UInt16, entries :List(Entry), end :Bool, keepNames :Bool, next :UInt64, names :Data, took :UInt64,
          omitsSnapshots :Bool, isSoleClient :Bool, clients :UInt32);
  # Entries after `cookie` (0: from the start; "." and ".." are not among them). namesOnly: number and type are enough of each inode;
  # `names` has them (packed_names.h), and `entries` none. next: beside `end`, what follows this cookie another MDT has;
  # 0: nothing follows. withData: what the MDT has of each file's data, too.
  # mayOmitSnapshots: the client never concludes from a listing that ".snapshots" is absent. From feature level 9 on
  # this is implied. omitsSnapshots: the MDS has seen that flag, so the client need not filter the page.
  # isSoleClient: no other session has a delegation of the directory. It is a hint for prefetching.
  # clients: how many sessions have one. Also a hint. 0 from an older MDS.
  readlink @4 (inode :UInt64) -> (error :UInt16, target :Data, took :UInt64);
  getxattr @5 (inode :UInt64, name :Text) -> (error :UInt16, value :Data, took :UInt64);
  listxattr @6 (inode :UInt64) -> (error :UInt16, names :List(Text), took :UInt64);
  statfs @7 (project :UInt32) -> (stats :FsStats);
  # If the project has limits, they replace the size of the file system. 0: no project.

  open @8 (inode :UInt64, writing :Bool, executing :Bool)
      -> (error :UInt16, node :Node, took :UInt64, shared :Bool);
  # Tells that this client has the file open: unlinked, it stays readable until `release` or the session's end.
  # writing: durable when answered, so that the file's size can be asked of the OSTs if this client dies.
  # EINPROGRESS, here and from `execute` for what changes size, mtime or layout of a file: this client is asked for
  # its data by a recall that it has to answer first.
  # ETXTBSY, here and from `execute` for a truncation: one client would write a file that another is executing.
  # shared: other clients have the file open, so a writer calls `grew`.
  release @9 (inode :UInt64) -> (error :UInt16, took :UInt64);
  # This client has no handle of it any more.
  releaseMany @20 (inodes :List(UInt64)) -> (error :UInt16, left :List(UInt64), took :UInt64);
  # The same of `releasesMax` at most, answered at once. Of those that are `left` nothing was done, since it would wait: for the
  # log, if they are unlinked, or for a removal that is under way. They take a `release`.

  renew @10 (policyVersion :UInt64, idle :Bool, opens :List(OpenFile))
      -> (valid :Bool, spreadMilliseconds :UInt32, policy :Data, mayIdle :Bool, idle :Bool, lostDelegations :Bool);
  # idle, only after a reply with `mayIdle`: the client gives up its lease, and reports `opens` as it does for a recall. Until
  # the reply to a renewal without `idle`, it trusts no cache and sends only reportHeat, reportActivity and `end`. It
  # repeats the call every 24 to 30 lease durations. If the reply lacks `idle`, the client must renew as usual.
  # lostDelegations: the MDS has revoked all delegations of the idle session. A client that resumes one assumes that.
  # spreadMilliseconds: after losing this connection, the client waits a random time up to this before each round of attempts to
  # reconnect. It grows with the number of sessions, so that they do not overwhelm the replicas during an election.
  end @11 (settled :Bool) -> ();
  # settled: every change that this client sent to an OST was answered on the connection that carried it, and it will send no
  # more. The session then ends without a fence. Otherwise it is first fenced at every OSS.

  instantiate @12 (inode :UInt64, component :UInt8) -> (error :UInt16, node :Node, took :UInt64)
      $Cxx.allowCancellation;
  # Before the first write into a layout component: chooses its chains. Idempotent. Waits while no OST serves,
  # and after a restart for those that were there, at most for their term. Dropping the call ends the waiting.

  map @13 () -> (map :ClusterMap);
  # The present cluster map, for a client that met a stale chain before mapChanged came.

  names @14 (inode :UInt64, root :UInt64, after :NameCursor)
      -> (error :UInt16, names :List(InodeName), end :Bool, next :NameCursor);
  # The names of an inode below the directory `root`, page by page: all zero at first, then `next` of the page
  # before. A page may be empty before the end. ESTALE: no such inode, or it has no names any more.

  lock @15 (lock :FileLock, wait :UInt64, giveUp :Bool) -> (error :UInt16) $Cxx.allowCancellation;
  # Replaces what the owner had of these bytes. wait 0: now, or EAGAIN. Otherwise a number of this wait of the client's
  # choice, and the answer comes when the lock is granted; the same number again, over a new connection, is the same
  # wait, with its place in the queue. Dropping the call does not end the wait: only the same call with `giveUp`,
  # once the first is dropped, does, and says what came of it: 0, it had been granted; EINTR, it was not.
  # EDEADLK: owners of record locks would wait for each other for ever. ENOLCK: too many locks or waits.
  unlock @16 (lock :FileLock) -> (error :UInt16);
  # Whatever the owner has of these bytes, if anything.
  testLock @17 (lock :FileLock) -> (error :UInt16, found :Bool, conflict :FileLock) $Cxx.allowCancellation;
  # A lock of another owner that this one would have to wait for; `process` is 0 if it is another client's.

  wrote @18 (inode :UInt64) -> (goOn :Bool);
  # See ClientCallback.tellWrites. Answers when nobody keeps pages from before. goOn false: nobody had, and the next
  # write need not be told.

  read @19 (inode :UInt64) -> (error :UInt16, data :Data, took :UInt64);
  # What the MDT has of a file's data. Where it ends before the file does, or before the part of the MDT, zeros follow.

  grew @21 (inode :UInt64, sizeBytes :UInt64) -> (goOn :Bool);
  # A write has extended the file. Replies when the other clients that have it open know (ClientCallback.grown). goOn false:
  # the writer need not call this again until it receives ClientCallback.written.

  # ---- asynchronous directory operations, from feature level 4 on (docs/design/async-dirops.md) ----

  holdDirectory @22 (directory :UInt64, uid :UInt32, gid :UInt32, numbers :UInt32, writesBehind :Bool, ifAlone :Bool)
      -> (error :UInt16, first :UInt64, layouts :List(Data), now :Time, allKinds :Bool, forSubdirectories :Bool,
          room :UInt64 = 0xffffffffffffffff, withRenames :Bool);
  # Begins or continues a hold, durably, and reserves up to `numbers` (at most 256) inode numbers for files of that user and group:
  # one for each layout record, from `first` on. It waits for recalls from other clients and needs no slot. now: the MDS's clock.
  # EAGAIN: the hold goes on, but four earlier grants are not used up. After any other error a client that has the hold returns
  # it. EOPNOTSUPP: the feature level is too low.
  # From feature level 11 on, with writesBehind: the MDS also reserves numbers under quota limits, and the client observes `room`
  # (see Node). allKinds: batches may have the changes of level 11. forSubdirectories: the numbers may also be used for new
  # directories, and in those. ifAlone: EBUSY if another client has a delegation of the directory.
  # withRenames: batches may also have those of level 16.

  executeBatch @23 (slot :UInt16, sequence :UInt64, changes :List(BatchedChange))
      -> (error :UInt16, retimed :Bool, reports :List(Reply), now :Time, took :UInt64);
  # Applies at most 512 changes in order, in one transaction, exactly once as `execute` does. It never waits for another client.
  # error: of the first change that failed; the others are applied, except later renames and links, and the unlinks that follow
  # one of those. E2BIG: nothing was done; send fewer changes.
  # retimed: a change had a time after the MDS's clock, and got that instead. reports: `error` and `node` for each report.

  # ---- relocation, from feature level 5 on (docs/design/relocation.md) ----
  # None of these takes a slot, and each can be repeated. `token` is a random number that identifies one move. After any error
  # the mover calls `endMove`. ECANCELED: the file was truncated or removed, or the move does not exist.

  beginMove @24 (request :MoveRequest) -> (error :UInt16, message :Text, move :Move);
  # Places and stores the target layout. EBUSY: the file is being moved. ESTALE: it is gone, or `ifGeneration` differs.
  # ENOSPC: the file does not fit. EINVAL, ERANGE: as for setting a layout. EOPNOTSUPP: the feature level is too low.

  continueMove @25 (inode :UInt64, token :UInt64, pause :Bool, block :Bool) -> (error :UInt16, message :Text, move :Move);
  # Returns the present state, after placing the target's components up to the file's size. pause: first recalls the file and
  # pauses its writers, for 2 s or with `block` until the move ends. EAGAIN: a writer did not pause in time.

  commitMove @26 (inode :UInt64, token :UInt64, generation :UInt32, pause :UInt64, exists :List(StripeExists),
                  withClones :Bool, byAdministrator :Bool) -> (error :UInt16);
  # withClones: the files that share the old objects get the new ones too, unless that weakens them. byAdministrator: see
  # MoveRequest. Both are ignored for a restricted key.
  # Installs the target layout, whose objects must be durable, and ends the move. EAGAIN: the pause is over; compare again.

  endMove @27 (inode :UInt64, token :UInt64) -> (error :UInt16);
  # Makes the target garbage. The mover has no write in flight.

  currentLayout @28 (inode :UInt64, unshare :Bool) -> (error :UInt16, node :Node);
  # Replies when the file's writers are not paused. Only the layout of the node counts.
  # unshare: if the file is the only holder of its own shared objects, they become writable first.

  extendLayout @29 (inode :UInt64, generation :UInt32, component :UInt8, endBytes :UInt64, full :List(UInt32))
      -> (error :UInt16);
  # A write that ends at `endBytes` found one of the chains `full` down to its reserve. Ends the component after what has been
  # written, and continues it on other OSTs. The caller is paused like any other writer. ENOSPC: no other OST has room.

  reportHeat @30 (reads :List(FileReads)) -> (error :UInt16);
  # At most 4,096 files of this MDT. A report may be lost.

  # ---- keys, from feature level 6 on ----

  grant @31 (inodes :List(UInt64), generations :List(UInt32), accesses :List(UInt8))
      -> (grants :List(UInt64), objectGrants :List(UInt64));
  # Node.grant for each of at most `grantsMax` files of this MDT. The other two lists are both empty, or as long as `inodes`. They
  # ask for object grants: for reading (1), for writing (2), or none (0). 0: refused, not needed, or the feature level is below 9.

  reportActivity @32 (report :AnyPointer) -> (reply :AnyPointer);
  # ActivityReport and ActivityReply in activity.capnp. To MDT0, or with notices to any MDT, at any feature level.

  # ---- clones, from feature level 7 on (docs/design/snapshots.md) ----

  cloneFile @33 (source :UInt64, target :UInt64, settings :UInt64, identity :Identity, seal :Bool) -> (error :UInt16, node :Node);
  # The target is an empty file that only this session writes; `settings` is its count, which makes a repetition harmless.
  # EAGAIN: a writer of the source could not be paused; try again. EMLINK: the objects have too many holders.
  # EOPNOTSUPP: the feature level is too low. A restricted key needs level 9.

  # ---- trees, from feature level 9 on (docs/design/snapshots.md) ----

  treeStep @34 (work :UInt8, options :UInt8, source :UInt64, target :UInt64, links :UInt64, passedOver :UInt64,
                mtime :Time, cursor :Data, identity :Identity)
      -> (error :UInt16, cursor :Data, skipped :Data, entries :UInt64, files :UInt64, bytes :UInt64, changes :UInt64,
          digest :UInt64, unsynced :List(Data), released :UInt8);
  # protocol/tree_step.h describes the fields. It takes no slot, and can be repeated. It recalls from the caller too.
  # EXDEV: a top directory is striped. ESTALE: it is gone. EAGAIN: other mutations keep overtaking it.

  trashStep @43 (verb :UInt8, anchor :UInt64, request :Data, identity :Identity) -> (error :UInt16, page :Data);
  # From feature level 17 on. protocol/trash.h describes the fields. It goes to the MDT of the anchor, takes no slot, and
  # can be repeated. It recalls from the caller too. EAGAIN: other mutations keep overtaking it.

  revokeWriteGrants @35 () -> (error :UInt16);
  # Replies when no OST accepts a write grant of this MDT from before the call. It can be repeated.
  # EOPNOTSUPP: the feature level is below 9. EROFS: the key is read-only.

  bufferWrites @36 () -> (error :UInt16);
  # Gives the session the effect of SessionRequest.writesBack until it ends. It can be repeated.
  # EOPNOTSUPP: the feature level is below 11. EROFS: the key is read-only.

  useChains @37 (chains :List(UInt32)) -> ();
  # Adds up to `usedChainsPerCallMax` chains or OSTs to a partial map. They arrive through ClientCallback.mapUpdated, as soon as
  # they exist.

  # ---- directory totals, from feature level 12 on (docs/design/totals.md) ----

  directoryTotals @38 (inode :UInt64, identity :Identity, waits :Bool) -> (error :UInt16, counters :List(UInt64), current :Bool);
  # protocol/directory_totals.h describes the fields. With `waits`, the MDS takes up to a second to make the totals current.
  # EPERM: the caller is neither the owner nor root. EAGAIN: an MDT is still counting. EOPNOTSUPP: the level is too low.

  # ---- buckets, from feature level 13 on (docs/design/buckets.md). Neither call counts against the session's 256 requests. ----

  restore @39 (inode :UInt64, task :UInt64, wantsPart :Bool, offsetBytes :UInt64)
      -> (error :UInt16, message :Text, node :Node, task :UInt64, arrived :ArrivedData) $Cxx.allowCancellation;
  # An application waits for the data of a released file. Replies when the file is not released, or within 5 s with EINPROGRESS:
  # ask again, with the reply's `task`. Only the layout of the node counts. EIO, ENOSPC: the restore has failed, see `message`.
  # With `wantsPart`, it replies with EINPROGRESS and `arrived` as soon as the byte at that offset can be read.

  bucketCall @40 (inode :UInt64, identity :Identity, request :Data) -> (error :UInt16, reply :Data) $Cxx.allowCancellation;
  # Request and Reply of bucket/buckets.capnp, encoded by bucket/bucket_message.h.

  # ---- mounts of snapshots, from feature level 16 on (docs/design/snapshot-mounts.md) ----

  pinSnapshot @41 (inode :UInt64, sealedAt :Time) -> (error :UInt16, sealedAt :Time);
  # Keeps the seal on a directory until the session ends. It can be repeated. `sealedAt` is zero, or that of an earlier reply.
  # ESTALE: the directory is gone, or has not been sealed ever since. EMLINK: the session has pinned another directory.
  # EOPNOTSUPP: the feature level is too low.

  snapshotMounts @42 (inode :UInt64) -> (error :UInt16, count :UInt32, clients :List(Text));
  # The sessions that have pinned the directory, and the client names of up to 16. A restricted key gets only its own names.
}

struct ArrivedData {
  # What an agent has synced of a file that it still restores. It is not verified yet.
  fill @0 :Node;             # the agent's unnamed file; only its inode number, layout and grant count
  ranges @1 :List(UInt64);   # pairs of an offset and a length, ascending
  dataOnMdt @2 :Data;
}

const usedChainsPerCallMax :UInt32 = 4096;

struct MoveRequest {
  inode @0 :UInt64;
  token @1 :UInt64;
  layout @2 :Data;           # a layout record; the MDS places the components that have no chains
  node @3 :Text;             # if not empty, every stripe gets a copy on this node
  rack @4 :Text;             # or in this rack
  ifGeneration @5 :UInt32;   # 0: any
  dryRun @6 :Bool;           # only places the layout
  unshare @7 :Bool;          # for a write to a shared file: the MDS chooses the layout. The token must agree (move_token.h)
  sameChains @8 :Bool;       # with `unshare`, from feature level 9 on: the mover wants to clone the objects
  byAdministrator @9 :Bool;  # root has named this file, so a sealed file may lose copies. Ignored for a restricted key
  # From feature level 18 on; both 0: none. The MDS chooses an encoded target, in the pool of the layout's last component.
  dataFragments @10 :UInt8;
  parityFragments @11 :UInt8;
  withoutClones @12 :Bool;   # commitMove will lack `withClones`, so an encoding of shared objects fails before the copy
}

struct Move {
  source @0 :Node;
  target @1 :Data;           # a layout record
  written @2 :Bool;          # some client has the file open for writing
  pause @3 :UInt64;          # 0: the writers are not paused
  clonable @4 :Bool;         # each object of the target can be a clone of the source's, on the same chain
}

struct FileReads {
  # What one client has read of a file since its last report.
  inode @0 :UInt64;
  sequential @1 :Float32;    # reads
  random @2 :Float32;
  bytes @3 :UInt64;
}

struct BatchedChange {
  # Which fields count depends on the kind: see protocol/batch.h.
  kind @0 :Kind;
  directory @1 :UInt64;
  inode @2 :UInt64;
  name @3 :Text;
  uid @4 :UInt32;
  gid @5 :UInt32;
  time @6 :Time;
  permissions @7 :UInt32;
  writing @8 :Bool;
  report @9 :Report;         # with at most 64 objects
  target @10 :Data;
  attributes @11 :SetAttr;   # only its mask, mode, owners and times
  otherDirectory @12 :UInt64;
  newName @13 :Text;
  replaced @14 :UInt64;
  removal @15 :UInt64;       # as in Identity

  enum Kind {
    create @0;
    unlink @1;
    report @2;
    release @3;
    returnHold @4;
    mkdir @5;                # this and the following need feature level 11
    rmdir @6;
    symlink @7;
    setattr @8;
    rename @9;               # this and the following need feature level 16
    link @10;
    unlinkExtra @11;
  }
}

enum LockKind {
  record @0;               # fcntl(2): POSIX and open file description locks
  whole @1;                # flock(2); does not see the others
  append @2;               # to append; does not see the others
}

struct FileLock {
  inode @0 :UInt64;
  kind @1 :LockKind;
  owner @2 :UInt64;        # of one client, and one kind
  exclusive @3 :Bool;
  first @4 :UInt64;        # byte
  last @5 :UInt64;         # byte, belongs to it; at most 2^63 - 1, which is "to the end"
  process @6 :UInt32;
}

struct NameCursor {
  parent @0 :UInt64;
  place @1 :UInt64;
}

struct InodeName {
  parent @0 :UInt64;       # 0: this is `root` itself
  name @1 :Text;
  path @2 :Text;           # from `root`, beginning with "/"; empty: longer than 16 KiB
}

struct Identity {
  uid @0 :UInt32;
  gid @1 :UInt32;
  groups @2 :List(UInt32);
  removal @3 :UInt64;      # groups the names that one process removes (docs/design/trash.md); 0: unknown
}

struct Time {
  seconds @0 :Int64;
  nanoseconds @1 :UInt32;
}

struct Attributes {
  inode @0 :UInt64;
  mode @1 :UInt32;
  uid @2 :UInt32;
  gid @3 :UInt32;
  links @4 :UInt32;
  sizeBytes @5 :UInt64;
  usedBytes @6 :UInt64;
  device @7 :UInt64;
  flags @8 :UInt32;
  atime @9 :Time;
  mtime @10 :Time;
  ctime @11 :Time;
  btime @12 :Time;
  settings @13 :UInt64;    # how often size or mtime were set, by truncate or utimes; reports do not count
  acls @14 :UInt8;         # 1: has an access ACL that says more than `mode`; 2: a directory with a default ACL
  project @15 :UInt32;     # whose quota it counts for; 0: none
  absentXattrs @16 :UInt8;
  # Extended attributes that are not there. 1: security.capability; 2: security.selinux; 4: any other, but for ACLs and
  # trainfs.layout
  setAt @17 :Time;         # when size or mtime were set last
}

struct Node {
  attributes @0 :Attributes;
  layout @1 :Data;         # layout record (docs/formats/layout.md); empty unless a regular file
  lease @2 :UInt64;
  # The directory by whose delegation this client may keep all this, and the file's data, until it is recalled. 0: it may
  # not, for others are changing it.
  room @3 :UInt64 = 0xffffffffffffffff;
  # Answers to who opens a file for writing, creates it so, or reports: how many more bytes may be written into it
  # before the next report (quotas). Elsewhere it says nothing.
  elsewhere @4 :Bool;
  # Another MDT has it (the upper 16 bits of its number say which), or other MDTs have names of it, and `getattr` is to be asked:
  # of its attributes only `inode` and the type in `mode` are told.
  stripes @5 :List(DirectoryStripe);
  # In answers of `getattr`, of a directory of which other MDTs have names, too: see docs/formats/mds-rpc.md.
  hashSeed @6 :UInt64;
  estimated @7 :Bool;
  # The size depends on an OST that is down. It is the least that is known, or that of a pending truncation. Good for stat(2),
  # but not for reading. Never with a `lease`.
  paused @8 :Bool;
  # In replies that make the client a writer: it has to call `currentLayout` before it writes.
  grant @9 :UInt64;
  # Of a regular file, if the session's key needs grants (src/auth/grants.h). 0: the key may neither read nor write it.
  writeGrant @10 :UInt64;
  # The object grant for writing in the generation of `layout`, if the session has the file open for writing. 0: ask with `grant`.
}

struct DirectoryStripe {
  first @0 :UInt64;        # hash of the first name
  mdt @1 :UInt16;          # that has the names up to the next stripe
}

struct Entry {
  name @0 :Text;
  cookie @1 :UInt64;       # 63 bits, > 2; stays valid while entries come and go
  node @2 :Node;
  hasData @3 :Bool;        # `data` is there, as `read` has it
  data @4 :Data;
}

struct Reply {
  error @0 :UInt16;
  node @1 :Node;           # the inode concerned, where there still is one
  existed @2 :Bool;        # create without `exclusive`: the file was there already
  keepName @3 :Bool;       # the new name, as in the answer of `lookup`; after an exchange, both
  removed @4 :UInt64;      # unlink, rmdir, rename: the inode that has lost a name by it, and may be gone
  directories @5 :List(Node);  # those that have gained or lost a name by it, as they are since
  keepNames @6 :Bool;      # a new directory: it is empty, and stays so until a name of it is recalled
  exchanged @7 :Node;      # what an exchange has brought to the old name, unless others write it
}

struct FsStats {
  totalBytes @0 :UInt64;
  freeBytes @1 :UInt64;
  availableBytes @2 :UInt64;
  files @3 :UInt64;        # inodes that could exist
  freeFiles @4 :UInt64;
}

struct Operation {
  union {
    create @0 :Create;             # regular file, directory, symlink, FIFO, socket or device, by mode
    link @1 :Link;
    unlink @2 :Unlink;
    rmdir @3 :Unlink;
    rename @4 :Rename;
    setattr @5 :SetAttr;
    setxattr @6 :SetXattr;
    removexattr @7 :RemoveXattr;
    report @8 :Report;
    accessed @9 :List(Accessed);   # at most 1024; atime goes forward to these times, nothing else changes
    write @10 :Write;
  }
}

struct Create {
  parent @0 :UInt64;
  name @1 :Text;
  mode @2 :UInt32;           # with the type; as the caller asked for it, umask not applied
  device @3 :UInt64;
  target @4 :Data;           # symlink
  exclusive @5 :Bool;        # EEXIST if there; otherwise an existing regular file is opened
  writing @6 :Bool;          # regular file: opens it as Session.open with writing, in the same command
  layout @7 :Text;           # a layout in text form that replaces the inherited one; empty: inherit
  opening @8 :Bool;          # regular file: opens it as Session.open without writing, in the same command
  umask @9 :UInt32;          # of the caller; counts unless the parent has a default ACL, which takes its place
  unnamed @10 :Bool;         # regular file, with writing: makes no name; goes when it is released, unless `link` comes first
  linkable @11 :Bool;        # unnamed: `link` is allowed, to this session
  mdt @12 :UInt16 = 0xffff;  # directory: index of the MDT that is to have it; 65535: whichever the MDS chooses
}

struct Link {
  inode @0 :UInt64;
  parent @1 :UInt64;
  name @2 :Text;
}

struct Unlink {
  parent @0 :UInt64;
  name @1 :Text;
  keepOpen @2 :List(UInt64); # inodes that this client has open: if this removes the last link of one, keep it
  meant @3 :UInt64;          # ESTALE if the name does not lead to this inode; 0: to any
}

struct Rename {
  parent @0 :UInt64;
  name @1 :Text;
  newParent @2 :UInt64;
  newName @3 :Text;
  noReplace @4 :Bool;
  exchange @5 :Bool;
  keepOpen @6 :List(UInt64);
  whiteout @7 :Bool;         # a character device 0:0 takes the old name
  meant @8 :UInt64;          # ESTALE if what is replaced is not this inode; 0: any, or none
}

struct SetAttr {
  inode @0 :UInt64;
  mask @1 :UInt32;           # SetAttrMask: bits of which fields are set
  mode @2 :UInt32;
  uid @3 :UInt32;
  gid @4 :UInt32;
  sizeBytes @5 :UInt64;
  atime @6 :Time;
  mtime @7 :Time;
  flags @8 :UInt32;
  keepBytes @9 :UInt64;
  # With kCutObjects, beside a size: first the OSTs cut what the objects have beyond this many bytes of the file, durably.
  # Meanwhile whoever asks about the file waits. EIO: part of the file cannot be cut; its size is then what the OSTs say.
  project @10 :UInt32;
}

struct SetXattr {
  inode @0 :UInt64;
  name @1 :Text;
  value @2 :Data;
  create @3 :Bool;           # XATTR_CREATE
  replace @4 :Bool;          # XATTR_REPLACE
}

struct RemoveXattr {
  inode @0 :UInt64;
  name @1 :Text;
}

struct Report {
  # What a writer knows: size (never shrinks the file), times, which objects exist now.
  inode @0 :UInt64;
  sizeBytes @1 :UInt64;
  usedBytes @2 :UInt64;      # allocated bytes as the OSTs said last; 0: unknown
  mtime @3 :Time;
  exists @4 :List(StripeExists);
  stillWriting @5 :Bool;     # false: this client has no writing handle any more
  killPrivileges @6 :Bool;   # data was written by somebody without CAP_FSETID: clear set-user-ID, set-group-ID
  settings @7 :UInt64;       # Attributes.settings as this client knew it when it sent the writes
  overtaken @8 :Bool;        # some were sent under an older count
  # The size counts only under the present count. Else the file is cut or grown since, and what was written after that, by
  # a client that had not heard of it, only the objects know: the OSTs are asked. An older mtime must be later than ctime.
  generation @9 :UInt32;     # of the layout that `exists` refers to; 0: unknown
}

struct Write {
  # Data of a file that is on its MDT, by its layout: 64 KiB at most. Only who has it open for writing may; size and times follow,
  # and there is nothing to be reported. EDQUOT; EINVAL: some of it belongs on OSTs.
  inode @0 :UInt64;
  offsetBytes @1 :UInt64;
  data @2 :Data;
  killPrivileges @3 :Bool;   # as Report's
  atEnd @4 :Bool;            # it belongs at the end of the file: EIO if that is elsewhere by now
}

struct Accessed {
  # What was read, told some time later. Counts only under the present count of settings: see Report.
  inode @0 :UInt64;
  time @1 :Time;
  settings @2 :UInt64;
}

struct StripeExists {
  component @0 :UInt8;
  stripe @1 :UInt32;
}

struct ClusterMap {
  version @0 :UInt64;        # counts the changes since the server began to lead
  fsname @1 :Text;
  osts @2 :List(Ost);
  mdts @3 :List(Oss.Mdt);    # of MDT0 only: a client opens a session with each whose inodes it meets
  config @4 :Config.ClusterConfig;  # as this MDT knows it
  featureLevel @5 :UInt32;   # in use, as this MDT knows it; it never decreases
  chains @6 :List(Data);     # public rows (protocol/chain.h), by ascending ID
}

struct MapUpdate {
  # Brings a client's copy of the cluster map to `version`. protocol/map_update.h encodes, decodes and applies it.
  base @0 :UInt64;           # the version that it applies to; 0: it is whole, or is part of SessionOpened
  version @1 :UInt64;        # as ClusterMap.version: comparable only within one connection
  digest @2 :UInt64;         # identifies the OSTs of the resulting map, apart from `active` and `dataTag`; opaque to clients, never 0
  whole @3 :Bool;            # `changes` lists everything and replaces the client's copy, but see `chainDigest`
  changes @4 :Data;          # a MapChanges message in packed encoding, so that the server encodes it once for all clients
  partial @5 :Bool;          # the client's copy has only the chains and OSTs that it uses; `digest` then does not identify it
  ostCount @6 :UInt32;       # with `partial`: of the whole map
  chainDigest @7 :UInt64;    # identifies the resulting chain table; 0: nothing does. Rows that the client has by the digest in its
                             # SessionRequest may be left out, even of a whole update
}

struct MapChanges {
  fsname @0 :Text;           # only in a whole update
  osts @1 :List(Ost);        # those that are new or changed in more than `active`, by ascending index
  up @2 :List(UInt32);       # indexes of other OSTs that are active now
  down @3 :List(UInt32);     # and of those that are not
  mdts @4 :List(Oss.Mdt);    # all of them; null: unchanged
  config @5 :Config.ClusterConfig;  # null: unchanged
  featureLevel @6 :UInt32;   # always set
  chains @7 :List(Data);     # public rows that are new or changed; chains are never deleted
  upTags @8 :List(UInt64);   # Ost.dataTag for each entry of `up`; empty: all are 0
}

struct Ost {
  index @0 :UInt32;
  uuid @1 :Text;
  host @2 :Text;             # address of the data ports
  ports @3 :List(UInt16);    # one per data worker: object -> port by workerOf() in protocol/bulk.h
  chainVersion @4 :UInt32;   # of chain `index`
  active @5 :Bool;           # its lease with the MDS is current
  node @6 :Text;             # names that its operator has given to the machine, and to the rack that this is in; empty: none
  rack @7 :Text;
  lost @8 :Bool;             # an operator has declared its data gone: requests for it fail with EIO at once
  addresses @9 :List(Text);  # further hosts with the same data ports, one for each network interface; at most 15
  dataTag @10 :UInt64;       # from MDT0: it changes when the OST may have lost data; 0: unknown
}

struct StatusQuery {
  sections @0 :UInt8;        # src/protocol/sections.h
  first @1 :UInt64;          # the lowest ID or index that is wanted of the first of these sections
  continues @2 :Bool;        # the reply has only the lists
}

struct ClusterStatus {
  fsname @0 :Text;
  mdts @1 :List(TargetStatus);
  osts @2 :List(TargetStatus);
  map @3 :ClusterMap;
  sessions @4 :List(SessionStatus);
  refused @5 :List(RefusedTarget);  # in the last 45 seconds and not accepted since; at most 1,024
  replication @6 :Oss.ReplicationStatus;  # from MDT0
  authMode @7 :UInt8;        # auth::Mode
  encryptData @8 :Bool;
  next @9 :StatusQuery;      # for the next page; null: this is the last
  sessionCount @10 :UInt32;  # 0 from an older server, which lists them all
  trash @11 :TrashStatus;    # null while it is off and empty
}

struct TrashStatus {
  # Of all MDTs, as last counted. Times are seconds since 1970 by the MDS's clock; 0: none.
  entries @0 :UInt64;
  dataBytes @1 :UInt64;      # on the OSTs, in all copies
  metadataBytes @2 :UInt64;  # on the MDTs
  oldestSeconds @3 :UInt64;
  purgedEarlySeconds @4 :UInt64;  # the last purge before expiry by one of the present leaders
  nowSeconds @5 :UInt64;
}

struct RefusedTarget {
  target @0 :Text;           # the name that it asked for, such as "trainfs-OST0003"
  host @1 :Text;             # where its registration came from
  reason @2 :Text;
}

struct SessionStatus {
  id @0 :UInt64;
  epoch @1 :UInt32;
  clientName @2 :Text;
  connected @3 :Bool;
  delegations @4 :UInt32;    # directories
  ending @5 :Bool;           # it is being evicted or unmounted
  silentSeconds @6 :UInt32;  # since its last renewal
  openFiles @7 :UInt32;      # that the client has reported
  key @8 :Text;              # its name; empty: the client has none, or has not resumed yet
  idle @9 :Bool;             # see Session.renew
}

struct TargetStatus {
  index @0 :UInt32;
  uuid @1 :Text;
  address @2 :Text;
  active @3 :Bool;
  totalBytes @4 :UInt64;
  freeBytes @5 :UInt64;
  availableBytes @6 :UInt64;
  files @7 :UInt64;
  freeFiles @8 :UInt64;
  connections @9 :Oss.ConnectionStats;  # of the target's server
  lost @10 :Bool;                       # as Ost.lost
  trashBytes @11 :UInt64;               # of OSTs; the figures above count it as free
}
