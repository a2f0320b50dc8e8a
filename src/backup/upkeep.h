// Applies the rules of backup/plan/expiry.h to a repository. The functions throw Failure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "backup/destination_notes.h"
#include "backup/plan/expiry.h"
#include "backup/repository.h"

namespace trainfs::tfs {

// `statuses` are those of all destinations. Without `notes`, nothing is adopted or released.
backup::ExpiryPlan planExpiryAt(const backup::Policy& policy, const Repository& repository,
                                const DestinationNotes* notes,
                                const std::vector<backup::JobStatus>& statuses, int64_t now);
// The IDs of the class's held backups, without the foreign ones.
std::vector<std::string> heldBackupsOf(const Repository& repository, const backup::ExpiryPlan& plan,
                                       const std::string& className);
// The job with the counts of its held and foreign backups.
backup::JobStatus withExpiryCounts(backup::JobStatus job, const Repository& repository,
                                   const backup::ExpiryPlan& plan);

// Notes what only the job's status shows, before a run that began at `now` changes it: which
// backups of release 0.2.0 are this file system's, and whether the clock has jumped.
void noteStatusEvidence(const Repository& repository, const DestinationNotes& notes,
                        const backup::BackupClass& of, const backup::JobStatus& job, int64_t now);

// Exchanges the shared lock for the exclusive one. False: there is nothing to remove, or the
// destination is in use and a later run has to do it. If expiry is overdue, it waits for
// the other jobs. Its own class starts no job meanwhile, so classes cannot overlap for ever.
bool takeTurnForExpiry(const Repository& repository, const DestinationNotes& notes,
                       const backup::ExpiryPlan& plan, const backup::BackupClass& of, int64_t now,
                       const Warn& warn);
// The caller has the turn. It keeps the data of interrupted uploads.
void removeExpiredBackups(const backup::Policy& policy, Repository& repository,
                          const DestinationNotes& notes, const backup::ExpiryPlan& plan);
void warnOfOverdueExpiry(const Repository& repository, const DestinationNotes& notes, int64_t now,
                         const Warn& warn);
// For a full destination. It gives up the shared lock. False: it could do nothing.
bool freeDestinationSpace(Repository& repository, const DestinationNotes& notes,
                          const backup::ExpiryPlan& plan);

}  // namespace trainfs::tfs
