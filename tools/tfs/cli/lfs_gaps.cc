#include "tfs/cli/lfs_gaps.h"

#include <algorithm>

#include "tfs/cli/input_text.h"

namespace trainfs::tfs {
namespace {

// Commands and options are lists of words. Options have no dashes.
struct Gap {
  std::string_view commands, options, why;
};

constexpr std::string_view kNoForeign = "trainfs has no foreign files or directories";
constexpr std::string_view kNoExtensions =
    "layouts have no extension components; a file continues on other OSTs when one is full";

constexpr Gap kCommandGaps[] = {
    {"rm_entry rmentry", "", "'tfs fsck --repair' removes entries whose inode is missing"},
    {"unlink_foreign", "", "trainfs has no foreign files or directories; use rm or rmdir"},
    {"flushctx", "", "trainfs uses keys instead of Kerberos; see 'tfs key'"},
    {"rmfid", "", "use 'tfs fid2path -0 MOUNT FID... | xargs -0 rm --'"},
    {"hsm", "", "use 'tfs hsm_state', 'tfs hsm_restore', 'tfs hsm_release' or 'tfs hsm_archive'"},
    {"hsm_set hsm_clear", "", "the MDS sets the flags by itself; see 'tfs hsm_state'"},
    {"hsm_action hsm_cancel", "", "tasks are not addressed one by one; see 'tfs bucket status'"},
    {"hsm_remove", "", "trainfs never deletes an object in a bucket"},
    {"swap_layouts", "", "objects belong to one inode; 'tfs migrate' gives a file a new layout"},
    {"getsom somsync", "", "the MDS maintains exact sizes by itself; use stat"},
    {"heat_set", "", "use 'tfs tier pin' for one file, or 'tfs set_param heat=on|off' for all"},
    {"pcc", "", "mount with -o cache_dir=DIRECTORY, then use 'tfs warmup' and 'tfs cache'"},
    {"quotacheck quotaon quotaoff", "", "trainfs always counts usage; 'tfs setquota' sets limits"},
};

constexpr Gap kOptionGaps[] = {
    {"mkdir setdirstripe getdirstripe", "D default default_stripe X max-inherit max-inherit-rr",
     "directories have no default for their subdirectories; create each with 'tfs setdirstripe'"},
    {"mkdir setdirstripe migrate", "C mdt-overcount", "a directory has one stripe per MDT; use -c"},
    {"mkdir setdirstripe setstripe migrate find", "foreign", kNoForeign},
    {"setstripe create migrate", "ec ec-stripe-count", "files are encoded when cold; use --parity"},
    {"mkdir setdirstripe", "x xattr flags", kNoForeign},
    {"getdirstripe", "O obd", "use 'tfs find DIRECTORY -type d -mdt INDEX'"},
    {"setstripe create migrate", "flags comp-flags component-flags",
     "components have no flags to set; a client reads the nearest copy"},
    {"find getstripe", "z extension-size ext-size", kNoExtensions},
    {"find", "mirror-state", "files have no stale copies of their own; see 'tfs chain list'"},
    {"find", "o or", "all tests must match; for a list of OSTs, use -O"},
    {"find", "exec execdir delete", "use -print0 and 'xargs -0'"},
    {"getstripe", "mirror-id mirror-index", "all copies of a file have the same layout"},
    {"migrate", "A auto auto-stripe restripe",
     "give the layout with -c or -E, or that of a directory with --copy=DIRECTORY"},
    {"migrate", "fid lustre-dir", "use 'tfs fid2path -0 MOUNT FID... | tfs migrate -0'"},
    {"migrate", "stats stats-interval", "a terminal shows the progress; --json prints a summary"},
    {"quota setquota", "U G P D default default-usr default-grp default-prj",
     "there are no default limits; each user, group and project has its own"},
    {"quota setquota", "pool lqa", "limits apply to the whole file system"},
    {"quota", "o ost m mdt", "usage is not counted per target"},
    {"quota", "blocks inodes filesystem mount-point delimiter", "use --json to select values"},
    {"data_version", "s set-hsm", "the MDS knows by itself which files are dirty"},
};

}  // namespace

std::string whyNoLfsCommand(std::string_view name) {
  for (const Gap& gap : kCommandGaps)
    if (hasWord(gap.commands, name)) return std::string(gap.why);
  return {};
}

std::string unknownOptionError(std::string_view command, const std::string& option) {
  const std::string typed = option.substr(0, option.find('='));
  const std::string name = typed.substr(std::min(typed.find_first_not_of('-'), typed.size()));
  for (const Gap& gap : kOptionGaps)
    if (hasWord(gap.commands, command) && hasWord(gap.options, name))
      return "option '" + typed + "' is not supported: " + std::string(gap.why);
  return "unrecognized option '" + option + "'";
}

}  // namespace trainfs::tfs
