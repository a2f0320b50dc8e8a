# Control between an OSS and an MDS. An OSS registers each of its OSTs with every MDT (mds.capnp:
# registerOst) and hands over an OssControl; it gets an OstLease back. Data never passes here: see bulk.h.
# All OSTs of an OSS share one connection per MDT, on which at most 16 registrations may be pending.
@0xe6f2a7f0c3d94b25;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("trainfs::rpc");

struct OstRegistration {
  fsname @0 :Text;
  index @1 :UInt32;
  uuid @2 :Text;             # of the target, made by mkfs
  host @3 :Text;             # where clients reach the data ports; empty: the address this call came from
  ports @4 :List(UInt16);
  stats @5 :OstStats;
  start @6 :UInt64;          # random, not 0: this start of the OST
  acceptedStart @7 :UInt64;  # the last one that the OST knows the MDS to have accepted; 0: none yet
  olderCopy @8 :Bool;        # the operator wants it served although there was a newer one
  node @9 :Text;             # that it is in: what fails together; see Ost in mds.capnp
  rack @10 :Text;            # likewise; may be empty
  # The MDS accepts a start if `acceptedStart` or `start` is the one that it accepted last: what was started from an
  # older copy of the target names another. Data is served under a start only when the OST has stored that it is accepted.
  server @11 :UInt64;
  # Random, and the same for all OSTs of one OSS process. It promises that OssControl.fenceMany is implemented and that a call
  # on any of these OSTs fences all of them. 0: the MDS calls `fence` on this OST for each session.
  replaces @12 :Replaces;
  # Whether this target may take over the index from another. Before the MDS accepts that, it calls OssControl.recreate for all
  # its objects on that OST, and replies EBUSY until it has finished. EADDRINUSE: the other one is not lost. ENOTRECOVERABLE:
  # this target has been declared lost. EOPNOTSUPP: the feature level is too low.
  verifier @13 :UInt64;      # of the OST's unsynced writes (docs/formats/ost.md)
  chains @14 :List(UInt32);  # to MDT0: the chains of which the OST stores objects, at most `chainsPerOstMax`
  addresses @15 :List(Text); # further hosts with the same data ports; see Ost in mds.capnp. The MDS does not store them.
  knownRows @16 :List(Data); # to MDT0: the last rows that the OST has got. Only a recovered MDT0 looks at them.
  resumedAt @17 :UInt64;
  # OstStats.commits as far as this disk got under `acceptedStart`; 0: unknown. If a renewal has reported more, the disk has gone
  # back. ESTALE: single copies may have changed since. Otherwise EUCLEAN from MDT0: register again with `lostRecords`.
  lostRecords @18 :Bool;     # to MDT0: all replicas need a resync, and no cursor is left. Programs below level 14 ignore it.
}

const chainsPerOstMax :UInt32 = 65536;

struct ChainUpdate {
  # Everything that one OST needs for replication. It replaces the previous update.
  version @0 :UInt64;        # not 0; comparable only within one registration
  rows @1 :List(Data);       # protocol/chain.h: of its chains, of those that it has left, and of OstRegistration.chains
  peers @2 :List(ChainPeer); # the members of these chains
  rebuildBytesPerSecond @3 :UInt64;
  scrubBytesPerSecond @4 :UInt64;
  scrubIntervalSeconds @5 :UInt64;  # 0: only on request
}

struct ChainPeer {
  index @0 :UInt32;
  host @1 :Text;             # a wildcard address: the host at which the OSS reaches MDT0
  ports @2 :List(UInt16);
}

struct ChainReport {
  # See protocol/chain.h.
  enum Kind {
    activate @0;
    resigned @1;
    resynced @2;
    unreachable @3;
    interrupted @4;
  }
  chain @0 :UInt32;
  epoch @1 :UInt32;
  kind @2 :Kind;
  suspect @3 :UInt32;
}

struct ResyncProgress {
  # Of one chain, as its head reports it. It starts again from 0 in each epoch.
  chain @0 :UInt32;
  epoch @1 :UInt32;
  objectsDone @2 :UInt64;
  objectsTotal @3 :UInt64;   # an estimate
  bytesSent @4 :UInt64;
  seconds @5 :UInt32;        # since the resync began
  objectsStuck @6 :UInt64;   # the head cannot read them, and the resync cannot finish
}

struct ScrubStatus {
  # Of the pass that is running, or else of the last one.
  running @0 :Bool;
  startedSeconds @1 :Int64;  # Unix time; 0: never
  finishedSeconds @2 :Int64; # of the last complete pass; 0: never
  objectsDone @3 :UInt64;
  objectsTotal @4 :UInt64;   # an estimate
  bytesDone @5 :UInt64;
  repaired @6 :UInt64;       # objects
  corrupt @7 :UInt64;        # objects that could not be repaired
  corruptObjects @8 :List(Data);  # 16-byte IDs of the first 16 of them
}

enum Replaces {
  nothing @0;
  lostTarget @1;             # a target that has been declared lost
  downTarget @2;             # the same, on a first attempt; an older MDT0 also gives up a target that is down
}

const sessionsPerCallMax :UInt32 = 4096;

struct SessionEpoch {
  session @0 :UInt64;
  epoch @1 :UInt32;
}

struct SessionKey {
  id @0 :UInt64;             # of the key that the session belongs to; 0, or absent: it has none
  secret @1 :Data;           # for its grants (src/auth/grants.h); sent only to a server key
}

struct OstStats {
  totalBytes @0 :UInt64;
  freeBytes @1 :UInt64;
  availableBytes @2 :UInt64;
  files @3 :UInt64;
  freeFiles @4 :UInt64;
  connections @5 :ConnectionStats;  # data connections of the whole OSS
  resyncs @6 :List(ResyncProgress); # to MDT0 only
  scrub @7 :ScrubStatus;            # likewise
  diskFault @8 :Text;               # not empty: why the OST accepts no changes; it still answers reads
  commits @9 :UInt64;               # the number of the last durable transaction of the index; 0: not reported
  singleCopiesChangedAt @10 :UInt64;  # `commits` after the last change of a single copy since the start; 0: none
}

struct ConnectionStats {
  # Of one server process. All 0 if the server does not report them.
  open @0 :UInt32;
  limit @1 :UInt32;
  refused @2 :UInt64;            # since the server started
  refusedAgoSeconds @3 :UInt32;  # age of the last refusal, if there was one
}

const renewalsPerCallMax :UInt32 = 256;

struct OstRenewal {
  index @0 :UInt32;
  registration @1 :UInt64;  # from the reply to Mds.registerOst
  stats @2 :OstStats;
}

interface OstLease {
  # Implemented by the MDS, held by an OSS for one OST. Lost with the connection: register again.

  renew @0 (stats :OstStats, policyVersion :UInt64, batch :List(OstRenewal))
      -> (chainVersion :UInt32, mdts :List(Mdt), policy :Data, featureLevel :UInt32, chainVersions :List(UInt32),
          hasTrash :Bool);
  # batch: if it is not empty, the call renews these leases of the same OSS instead of this one, which may have ended.
  # chainVersions: one for each entry of `batch`; 0: that lease has ended.
  # policy: as in Mds.hello.
  # featureLevel: of MDT0 only, the level in use. Programs that do not support level 11 send 0.
  # mdts: of MDT0 only, all that there are. The OST is to be registered with each.
  # hasTrash: the trash of this MDT is on, or has entries. The OST then calls `freeSpace` before it refuses a write.

  checkSession @1 (session :UInt64, epoch :UInt32) -> (valid :Bool, key :SessionKey);
  # Is this a live session with that epoch? Asked once per data connection and registration: what was answered
  # before the OST registered (again) counts no more.

  checkSessions @2 (sessions :List(SessionEpoch)) -> (valid :List(Bool), keys :List(SessionKey));
  # `checkSession` for up to `sessionsPerCallMax` sessions, answered in order. The answers hold for every OST that was
  # registered over this connection before the call. UNIMPLEMENTED: use `checkSession`.

  freeSpace @6 (chains :List(UInt32)) -> (retry :List(UInt32)) $Cxx.allowCancellation;
  # Writes to these chains, at most `chainsPerOstMax`, lack space. The MDT purges what it should, and replies when the objects are
  # destroyed. retry: the chains for which it has freed space, or still can. From feature level 17 on.

  # ---- MDT0 only, at any feature level ----

  watchChains @3 (version :UInt64) -> (update :ChainUpdate) $Cxx.allowCancellation;
  # Replies when the OST's update has another version than this.

  reportChains @4 (reports :List(ChainReport)) -> ();
  # At most `chainsPerOstMax`. The effect arrives through `watchChains`.

  resignAll @5 () -> ();
  # The OST is shutting down, or its disk has failed, and it has stopped serving its chains. MDT0 drops it from them without
  # waiting for its lease, and does not admit it again in this registration.
}

interface OstAdmin {
  # Implemented by the leader of each MDT, called by `tfs ost`. Only MDT0 accepts these calls (otherwise EINVAL); the other MDTs
  # follow its configuration. Each call can be repeated. ENOENT: no such OST. `message` explains an error.

  declareLost @0 (index :UInt32) -> (error :UInt16, message :Text);
  # Waits until the OST's lease has expired, unless its disk has failed.
  # EBUSY: the OST is serving. EOPNOTSUPP: the feature level is too low.

  declareFound @1 (index :UInt32) -> (error :UInt16, message :Text);
  # Reverts `declareLost`. EEXIST: another target has taken over the index, or is taking it over.

  setMaintenance @2 (index :UInt32, on :Bool) -> (error :UInt16, message :Text);
  # While it is on, the OST's replicas are not rebuilt elsewhere when it is down. EOPNOTSUPP: the feature level is too low.

  forceChain @3 (chain :UInt32, index :UInt32) -> (error :UInt16, message :Text);
  # Makes this member the head of a chain that has none, whatever it has missed. ENOENT: no such chain or member. EEXIST: the
  # chain has a head. EHOSTDOWN: the OST is down.

  startScrub @4 (osts :List(UInt32)) -> (error :UInt16, message :Text);
  # Calls OssControl.startScrub on these OSTs; none: on all that are up. EHOSTDOWN: one of those listed is down.
}

interface ChainKeeper {
  # Implemented by the leader of MDT0, called by the other MDTs.

  follow @0 (version :UInt64) -> (version :UInt64, rows :List(Data)) $Cxx.allowCancellation;
  # Replies with the public rows that have changed since `version`, when there are any. 0: all rows, at once. Versions are
  # comparable only within this capability.

  want @1 (pool :Text, copies :UInt8) -> ();
  # Placement needs such chains. MDT0 creates them as far as the OSTs allow it. From feature level 18 on, `copies` may
  # also be the top byte of a parity group's ID.
}

struct ReplicationStatus {
  # From MDT0. The rows are in ClusterStatus.map.
  resyncs @0 :List(ResyncProgress);  # of the chains' current epochs
  osts @1 :List(OstReplication);     # by ascending index
  heldBack @2 :Text;                 # why no rebuild starts although one is due; empty: none is held back
}

struct OstReplication {
  index @0 :UInt32;
  scrub @1 :ScrubStatus;     # as last reported
  downSeconds @2 :UInt32;    # as far as this leader knows; 0: it is up
  diskFault @3 :Text;        # as last reported; empty: none
}

struct Mdt {
  index @0 :UInt16;
  servers @1 :List(Text);    # HOST:PORT of its replicas
  active @2 :Bool;           # MDT0 has heard of it lately
}

interface OssControl {
  # Implemented by the OSS for one OST, called by the MDS.

  # `destroy`, `stat` and `truncate` take a replicated chain and its epoch, or 0 for objects with one copy. With a chain the OST
  # must be its head in that epoch, and acts on all members; otherwise, or if the chain cannot take changes now, the call throws.

  destroy @0 (objects :List(Data), chain :UInt32, epoch :UInt32, setAside :Bool) -> ();
  # 16-byte object ids. Answered when they are durably gone; missing ones are fine.
  # setAside: this OST keeps their files for a time. Programs below level 14 ignore it.

  stat @1 (objects :List(Data), chain :UInt32, epoch :UInt32) -> (results :List(ObjectStat));
  # Without a chain it also describes this OST's own replica of a replicated object.

  fence @2 (session :UInt64, epoch :UInt32) -> ();
  # From the answer on, no request of that session with an epoch <= `epoch` is executed, and none is still
  # being executed.

  truncate @3 (cuts :List(ObjectCut), chain :UInt32, epoch :UInt32) -> (errors :List(UInt16));
  # No object is longer than said afterwards, durably, whatever its length was; missing ones are fine. An errno each: EIO,
  # the object is damaged where it would be cut, or the disk refuses. Done only in the registration that this
  # capability came with: after that, or if the lease has run out, an exception, and what was not cut yet is not.

  list @4 (place :UInt32) -> (objects :List(Data), next :UInt32);
  # 16-byte ids of the objects that there are, a part at a time: from place 0 on, then from `next`, until that is 0. Those that
  # are made or destroyed meanwhile may be missing. OVERLOADED: a part is being listed.

  statistics @5 () -> (text :Text);
  # What the OST's clients have asked of it since its server was started (docs/formats/stats.md).

  fenceMany @6 (sessions :List(SessionEpoch)) -> ();
  # `fence` for up to `sessionsPerCallMax` sessions, on all OSTs of this OSS. See OstRegistration.server.

  recreate @7 (objects :List(ObjectCut)) -> ();
  # For a target that replaces another; needs no lease. Each object had up to `sizeBytes` on the former target. An object of 0
  # bytes is created empty. Any other is durably marked as lost: reads and writes fail with EIO until `truncate` cuts it to 0
  # bytes. An object that has been written on this target stays as it is.

  startScrub @8 () -> ();
  # Starts to verify every object, unless a pass is running. OstStats.scrub shows that by the next renewal.

  setGrantEra @9 (era :UInt64) -> ();
  # From the reply on, the OST starts no change under a grant of this MDT from an earlier era. From feature level 9 on.

  space @10 () -> (stats :OstStats);
  # Only the bytes and the inodes, as they are now. From feature level 17 on.

  listChains @11 () -> (stored :List(UInt32), damaged :List(UInt32), hasLostRecords :Bool);
  # The chains and groups of which the OST has objects, and those in which it has marked one as damaged. Both are ascending.
  # With `hasLostRecords`, it may have objects of further ones. An older OSS does not implement it.
}

struct ObjectCut {
  object @0 :Data;           # 16-byte object id
  sizeBytes @1 :UInt64;
}

struct ObjectStat {
  # error: errno; the object is known or may be there, but cannot be looked at (its file is gone, its record is damaged).
  # The rest is not known then. What may pass (EMFILE) is an exception of the whole call.
  exists @0 :Bool;
  sizeBytes @1 :UInt64;
  usedBytes @2 :UInt64;
  mtimeSeconds @3 :Int64;
  mtimeNanoseconds @4 :UInt32;
  error @5 :UInt16;
  lost @6 :Bool;             # see OssControl.recreate; the object exists and has size 0
  unsealed @7 :Bool;         # a fragment that exists, but has not been sealed (docs/design/parity.md)
}
