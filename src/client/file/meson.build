client_core_sources += files('access_times.cc', 'append_turns.cc', 'file_locks.cc', 'held_locks.cc', 'layout_calls.cc',
  'lock_records.cc', 'mapped_writes.cc', 'data_source.cc', 'read_batch.cc', 'write_back.cc',
  'idle_opens.cc', 'bucket_calls.cc',
  'io/file_attributes.cc', 'io/file_changes.cc', 'io/file_handles.cc', 'io/file_layouts.cc', 'io/file_reads.cc',
  'io/early_reads.cc',
  'io/file_reports.cc', 'io/file_restores.cc', 'io/file_sync.cc', 'io/file_writes.cc', 'io/io_context.cc')
