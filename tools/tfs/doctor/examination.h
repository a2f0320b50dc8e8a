// The rules of `tfs doctor`: turns an observation into findings. Pure. tfs-doctor(1) lists the
// kinds and their thresholds.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "tfs/doctor/observation.h"

namespace trainfs::tfs {

// Problems are listed in this order: a cause comes before what it can lead to.
enum class Rank : uint8_t {
  kHealth,
  kSlowOst,
  kSaturatedLink,
  kMetadataStorm,
  kSmallReads,
  kSmallCache,
  kSingleStripe,
  kSlowNetwork,
  kResource,
  kSetup,
  kAdvice,  // not a problem
};

struct FindingKind {
  Rank rank = Rank::kAdvice;
  std::string check, kind;  // stable names for programs
  std::string bottleneck;   // disk, network, memory, cpu, mds, fuse or application; may be empty
};

struct DoctorFinding : FindingKind {
  std::string target, summary;
  std::vector<std::string> evidence;
  std::string remedy;
  double weight = 0;  // orders the findings of one rank, largest first

  bool isProblem() const { return rank != Rank::kAdvice; }
};

struct DoctorCheck {
  std::string name, detail;
  bool wasRun = true;
  std::vector<std::string> gaps = {};  // what a check that has run could not look at, and why
};

class Examination {
 public:
  static constexpr size_t kFindingsPerKindMax = 5;

  explicit Examination(const Observation& seen);

  const Observation& seen;
  const ClusterStatus& status;
  const std::string place;  // for the commands in remedies: the mount point or the source
  std::vector<DoctorFinding> findings;
  std::vector<DoctorCheck> checks;

  std::string ostName(uint32_t index) const;
  std::string nodeOfOst(uint32_t index) const;
  // The checks that did not run, and the gaps of the others.
  std::vector<Unchecked> unchecked() const;
};

// Where the threads of the jobs spend the time in which they wait.
struct Waiting {
  double threads = 0;
  std::string mostlyFor;  // disk, network, cpu, oss, mds, fuse or limits; empty: nothing waits
};
Waiting waitingIn(const Observation& seen);

// Runs all checks, and sorts the findings.
Examination examine(const Observation& seen);

// Each adds its findings and its lines of the checklist.
void checkResources(Examination& exam);
void checkApplications(Examination& exam);
void checkHotFiles(Examination& exam);  // part of checkApplications()
void checkSetup(Examination& exam);
void checkCodes(Examination& exam);  // part of checkSetup()

// "a, b, c and 7 more"
std::string listSome(const std::vector<std::string>& names);

}  // namespace trainfs::tfs
