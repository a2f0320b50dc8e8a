client_core_sources += files('access_times.cc', 'append_turns.cc', 'file_attributes.cc', 'file_io.cc', 'file_layout.cc',
  'file_locks.cc', 'file_on_mdt.cc', 'file_reports.cc', 'file_seek.cc', 'file_sharing.cc', 'file_space.cc',
  'held_locks.cc', 'late_changes.cc', 'layout_calls.cc', 'lock_records.cc', 'mapped_writes.cc', 'prefetched_files.cc',
  'read_batch.cc', 'write_back.cc')
