# Directories that are linked to S3 buckets, from feature level 13 on. Prose: docs/design/buckets.md.
# Session.bucketCall (mds.capnp) carries these messages. It names an inode, whose MDT replies. Every request can be repeated.
# The bucket agent sends and receives the same messages as JSON (src/library/agent/trainfs_agent.h).
@0xb7c2d0a94e6f1a35;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("trainfs::rpc::bucket");

const importsMax :UInt32 = 512;
const fillsMax :UInt32 = 256;
const sharedRangesMax :UInt32 = 1024;
const waitMillisecondsMax :UInt32 = 5000;
const taskLeaseSeconds :UInt32 = 30;

struct Origin {
  # The S3 object that a file came from, or was exported to.
  bucket @0 :Text;           # the name in the agents' configuration
  key @1 :Text;              # below that bucket's configured prefix
  version @2 :Text;          # empty: the bucket has no versioning
  etag @3 :Text;             # empty: there is no object yet, because the file's first export has not ended
  sizeBytes @4 :UInt64;
}

struct File {
  inode @0 :UInt64;
  origin @1 :Origin;         # null: it has none
  released @2 :Bool;
  dirty @3 :Bool;
  exported @4 :Bool;         # the origin was uploaded from this file
  sealed @5 :Bool;           # it is part of a snapshot
  sizeBytes @6 :UInt64;
  usedSeconds @7 :Int64;     # since 1970: its last read or restore
  generation @8 :UInt32;     # of its layout
  kept @9 :Bool;             # a refresh never replaces or removes it, and restores it if its version is no longer current

  # Only in a scan for `releasable`:
  open @10 :Bool;             # as far as the MDS knows without a recall
  storedBytes @11 :UInt64;    # with all copies, on the OSTs of the scan's pool; 0 from an older MDS
  elsewhere @12 :Bool;        # it has no data on those OSTs
  freesLater @13 :Bool;       # after a release, its objects stay until the next recovery checkpoint
}

struct Fit {
  # The space for the restore of a released file.
  pool @0 :Text;             # empty: all OSTs
  neededBytes @1 :UInt64;    # with all copies; 0: unknown
  totalBytes @2 :UInt64;
  availableBytes @3 :UInt64;
}

struct Link {
  bucket @0 :Text;
  directory @1 :UInt64;
  source @2 :Text;           # s3://BUCKET/PREFIX, for display
  versioned @3 :Bool;
  refreshedSeconds @4 :Int64;  # since 1970: the end of the last complete refresh; 0: there was none
  conflicts @5 :UInt64;      # that it found
  skipped @6 :UInt64;        # keys that cannot be paths
  endpoint @7 :Text;         # the server that has `source`; empty: unknown, as below feature level 15
}

enum TaskKind {
  # The first three are for a regular file. The others go to MDT0, with the root as their inode, and need the admin key.
  restore @0;                # the caller may read the file
  release @1;                # the caller owns the file or may write it
  export @2;                 # likewise, and may read it
  probe @3;                  # checks the credentials and the bucket
  refresh @4;                # lists the bucket, and updates the linked directory
  reclaim @5;                # releases cold files of the bucket while space is short
}

enum Urgency {
  reader @0;                 # a call of an application is blocked
  command @1;
  prefetch @2;               # nobody waits; an agent drops it if space is short
}

struct Task {
  id @0 :UInt64;             # never 0, and not reused by a later leader
  kind @1 :TaskKind;
  urgency @2 :Urgency;
  bucket @3 :Text;           # empty for the export of a file without an origin: any agent takes it, and finds the link
  file @4 :File;             # as it is when the task is taken
  forced @5 :Bool;           # see `submit`
}

struct Progress {
  objects @0 :UInt64;        # listed, or released by `reclaim`; for `probe`, it grows while the agent works or waits
  bytes @1 :UInt64;          # listed, transferred or released
  created @2 :UInt64;
  replaced @3 :UInt64;
  removed @4 :UInt64;
  conflicts @5 :UInt64;
  skipped @6 :UInt64;
  notes @7 :List(Text);      # at most 100 of 2 KiB each: conflicts, skipped keys, warnings
  source @8 :Text;           # this and the following: results of `probe`. For `export`, see docs/design/buckets.md
  versioned @9 :Bool;
  exports @10 :Bool;         # the configuration allows exports, and the server honours conditional writes
  endpoint @11 :Text;
}

struct Request {
  isCurrent @41 :Bool;
  # With `commitRelease`: the agent has just seen that the origin is the current version. From level 15 on, EBUSY without it
  # if the file is `kept` or sealed.

  union {
    # ---- for any user who may read the file ----

    state @0 :Void;
    # Reply: `file`, and for an agent `fit`.

    submit :group {
      # Queues a task unless it is queued or running, and waits for its end. EINPROGRESS: it has not ended; ask again with
      # the reply's `task`. Any other reply is the task's outcome, with `progress`. Error 0 with `task` 0: there was nothing
      # to do. EAGAIN: the queue is full. ENODATA: the file has no origin (release). EBUSY: it is dirty (release), or open
      # for writing. ENXIO: no agent has had this bucket for a while; the task stays queued, so the caller may ask again.
      kind @1 :TaskKind;
      bucket @2 :Text;             # only for the kinds that are not for a file
      task @3 :UInt64;             # 0 at first. The leader starts over if it does not know this one.
      waitMilliseconds @4 :UInt32;
      forced @42 :Bool;            # a probe accepts other objects, and a refresh may remove over half of the files (else E2BIG)
    }

    # ---- for the admin key, or for root on a cluster without keys; otherwise EPERM ----

    status @5 :Void;
    # Reply: `status`, and from MDT0 `links`.

    link @6 :Link;
    # MDT0 stores the link, or updates it. EEXIST: the bucket is linked to another directory, or the directory to another bucket.

    refreshed @7 :Link;
    # The same, but ENOENT unless that link exists.

    unlink @8 :Text;
    # MDT0 removes the link of that bucket, if there is one.

    scan :group {
      # A page of this MDT's files with an origin in the bucket, by inode number. Reply: `files` (which can be empty before
      # the end), `totals` of the page, and `next`.
      bucket @9 :Text;
      after @10 :UInt64;           # 0 at first, then `next` until that is 0
      lists @11 :ScanList;
      pool @43 :Text;              # for File.storedBytes; empty: all OSTs
    }

    forget :group {
      # As `scan` for released files, but first erases the origins of the others.
      bucket @12 :Text;
      after @13 :UInt64;
    }

    importFiles :group {
      # The inode is a directory. Makes each entry a released file with that origin, or an empty file for an empty object. A
      # clean file whose origin has the same bucket and key but another ETag or version is replaced, as by a rename.
      # The new file has the owners and permissions of the old one. Quotas apply as if `uid` created the files.
      # Reply: `outcomes`, one for each entry.
      entries @14 :List(Import);   # at most `importsMax`, with different names
      uid @15 :UInt32;
      gid @16 :UInt32;
      mode @17 :UInt32;
      mdt @18 :UInt16 = 0xffff;    # see ImportOutcome.mdt
    }

    remove :group {
      # The inode is a regular file. Removes its names. EROFS: it is part of a snapshot. EXDEV: another MDT has its name.
      # EBUSY: it is open for writing or, without `onlyReleased`, is dirty or has several names.
      origin @19 :Origin;          # ESTALE if the file has another one
      onlyReleased @20 :Bool;      # ESTALE if it is not released. Without it, EBUSY if the file is `kept`.
      within @44 :UInt64;          # with `onlyReleased`: EACCES if it has a name outside this directory. Required from level 15 on.
      parents @45 :List(UInt64);   # at most 1,024 that the caller found within it. They count only where another MDT has the path.
    }

    # ---- the same rights, for agents ----

    take :group {
      # Waits for tasks. Reply: `tasks`. They return to the queue if the session ends, or after `taskLeaseSeconds` without
      # `report`. An agent always has this request in flight at each MDT, also without room.
      agent @21 :Text;             # host name and process ID
      offers @22 :List(Offer);     # one for each configured bucket, at most 256
      waitMilliseconds @23 :UInt32;
    }

    report @24 :List(Report);
    # Renews or ends tasks. Reply: `unknown`.

    beginFill @25 :Origin;
    # Creates an unnamed file for the data of this released file, which the session holds and writes. It counts for no
    # quota. Reply: `fill`. ESTALE: the file is gone, is not released, or has another origin.

    commitFill :group {
      # Gives the objects of the unnamed file, which the agent has synced, to the released file. ESTALE as for `beginFill`.
      fill @26 :UInt64;
      origin @27 :Origin;
    }

    shareFill :group {
      # Lets readers use parts of an unnamed file, and waits until they want others. Reply: `wanted`. The leader forgets
      # the parts while no call waits, so the agent repeats the request. ESTALE: the session does not have that file.
      fill @35 :UInt64;            # 0: there is none yet
      origin @36 :Origin;
      ranges @37 :List(UInt64);    # pairs of an offset and a length: synced, ascending, at most `sharedRangesMax`
      waitMilliseconds @38 :UInt32;
    }

    beginFills @39 :List(Fill);
    # From feature level 15 on: `beginFill` for up to `fillsMax` files of this MDT. The agent writes the objects without
    # opening the files. Reply: `fills`. A file that would have data on the MDT gets ENOTSUP.

    endFills @40 :List(Fill);
    # Commits those with a generation, and removes all of the unnamed files. Reply: `fills`, with EAGAIN for each file that
    # is still released.

    commitRelease @28 :Origin;
    # Recalls the file and drops its objects. The agent has checked that the S3 object exists. EBUSY: the file is dirty,
    # open for writing or being moved. ESTALE: it has another origin. ENOTSUP: it is exported or sealed, and the origin has
    # no version.

    beginExport :group {
      # Reply: `file`, `exportId` and `attempt`. EBUSY: the file is open for writing.
      bucket @29 :Text;
      key @30 :Text;
    }

    checkExport @31 :UInt64;
    # With `attempt`, after the agent has read all data and before the object becomes visible. ECANCELED: the file has
    # been opened for writing or truncated since, or another export has begun.

    commitExport :group {
      # Stores the new origin in any case. The file becomes clean only if `checkExport` would succeed. Reply: `file`.
      exportId @32 :UInt64;        # ESTALE if it is not the file's
      attempt @33 :UInt64;
      origin @34 :Origin;
    }

    overwrite :group {
      # From level 15 on, to each MDT, before an export replaces this version. Reply: `own`. With `pins`, the MDT also keeps a page
      # of that version's files from being released for a day. Reply: the released ones in `files`, and `next` as for `scan`.
      origin @46 :Origin;
      exportId @47 :UInt64;        # from the object's metadata, or 0
      pins @48 :Bool;
      pinsSnapshots @49 :Bool;     # also the files of snapshots that never had data
      except @50 :UInt64;          # the file that is being exported
      after @51 :UInt64;
    }

    adopt :group {
      # From level 15 on, before and after the agent compares a file with an object. `beginExport` can stand for the first.
      # EBUSY at the beginning: the file has an object, a writer or an export. ECANCELED at the end: as for `checkExport`.
      origin @52 :Origin;
      attempt @53 :UInt64;         # random, and not 0
      begins @54 :Bool;
      isEqual @55 :Bool;           # the file gets the origin, and is clean
      mtimeSeconds @56 :Int64;     # of the object. A file with another mtime was not imported, and so is `kept`.
    }
  }

  sparesOpen @57 :Bool;      # `commitRelease` fails with ETXTBSY if a client has the file open
}

struct Fill {
  inode @0 :UInt64;          # the released file
  origin @1 :Origin;
  fill @2 :UInt64;           # this and the following: for `endFills`
  generation @3 :UInt32;     # of the layout under which all data was written and synced; 0: it was not
}

struct FillOutcome {
  error @0 :UInt16;
  fill @1 :UInt64;           # this and the following: from `beginFills`
  layout @2 :Data;
}

enum ScanList {
  none @0;
  all @1;
  released @2;
  releasable @3;             # clean and not released, with data, and not refused by `commitRelease` for lack of a version
  dirty @4;
}

struct Import {
  name @0 :Text;
  origin @1 :Origin;
  mtimeSeconds @2 :Int64;
  exported @3 :Bool;         # for the restore of a backup
  mayReplace @4 :Bool;       # without it, the outcome is `differs` instead of `replaced`
  replaces @5 :Text;         # likewise if this is set, and is no longer the file's `present`
}

struct ImportOutcome {
  kind @0 :Kind;
  error @1 :UInt16;          # with `failed`
  mdt @2 :UInt16;            # with `elsewhere`: send the entry again, to this MDT and with it in `importFiles.mdt`
  present @3 :Text;          # with `differs`: identifies the version that the file has

  enum Kind {
    created @0;
    unchanged @1;            # also a dirty file whose origin is this object
    replaced @2;
    conflict @3;             # the name leads to something else, which stays
    failed @4;
    elsewhere @5;            # the directory is striped
    differs @6;              # see Import.mayReplace
  }
}

struct Offer {
  bucket @0 :Text;
  room @1 :UInt32;           # how many more tasks the agent can start
  problem @2 :Text;          # why the agent's last request to the bucket failed; empty: it succeeded
  urgentRoom @3 :UInt32;     # beyond `room`, for blocked readers and for the kinds that are not for a file
}

struct Report {
  task @0 :UInt64;
  state @1 :State;
  error @2 :UInt16;          # with `ended`. A blocked reader gets EIO for anything but ENOSPC.
  message @3 :Text;          # names the bucket and the key
  progress @4 :Progress;

  enum State {
    running @0;
    ended @1;
    retry @2;                # the bucket is unreachable or throttles: the task returns to the queue, after a delay
  }
}

struct Totals {
  files @0 :UInt64;          # all of them, also those in snapshots
  bytes @1 :UInt64;
  releasedFiles @2 :UInt64;
  releasedBytes @3 :UInt64;
  dirtyFiles @4 :UInt64;
  dirtyBytes @5 :UInt64;
  sealedReleasedFiles @6 :UInt64;
}

struct Status {
  mdts @0 :List(UInt16);     # from MDT0: the indexes of all MDTs
  agents @1 :List(Agent);    # that have called `take` lately
  queues @2 :List(Queue);
  leadingSeconds @3 :UInt32; # agents need a few seconds to find a new leader

  struct Agent {
    name @0 :Text;
    offers @1 :List(Offer);
  }
  struct Queue {
    bucket @0 :Text;
    queued @1 :UInt64;
    running @2 :UInt64;
    blockedFiles @3 :UInt64; # that applications wait for
    longestWaitSeconds @4 :UInt32;
    failures @5 :UInt64;     # under this leader
    lastFailure @6 :Text;
    lastFailureSeconds @7 :Int64;  # since 1970
    lastCorruption @8 :Text; # of those failures, the last download that did not match its checksum
    lastCorruptionSeconds @9 :Int64;
  }
}

struct Reply {
  # The errno is a result of Session.bucketCall. EOPNOTSUPP: the feature level is too low.
  message @0 :Text;          # with an error, or the last reason why a task has to wait
  file @1 :File;
  task @2 :UInt64;
  progress @3 :Progress;
  status @4 :Status;
  links @5 :List(Link);
  files @6 :List(File);
  totals @7 :Totals;
  next @8 :UInt64;
  outcomes @9 :List(ImportOutcome);
  tasks @10 :List(Task);
  unknown @11 :List(UInt64); # running tasks that the leader has taken back
  fill @12 :UInt64;
  exportId @13 :UInt64;      # stays the same until an export is committed. The agent stores it with the object, and so
                             # recognizes an upload whose commit was lost.
  attempt @14 :UInt64;
  own @17 :Bool;             # a file of this MDT was exported as that version
  fit @18 :Fit;
  wanted @15 :List(UInt64);  # offsets that blocked readers wait for, oldest first
  fills @16 :List(FillOutcome);
}
