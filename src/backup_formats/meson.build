# What backups store, and their policy and status. The servers and the engine in src/backup share them.
backup_formats_lib = static_library('backup_formats', 'class_state.cc', 'manifest.cc', 'policy.cc', 'policy_file.cc',
  'quota_text.cc', 'snapshot_schedules.cc', 'sorted_index.cc', 'status.cc', 'store_dump.cc', 'stored_backup.cc',
  include_directories: includes, dependencies: [base, dependencies['tomlplusplus']])
backup_formats = declare_dependency(link_with: backup_formats_lib, dependencies: base)
