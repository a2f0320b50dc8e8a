backup_lib = static_library('backup', 'manifest.cc', 'policy.cc', 'policy_file.cc', 'snapshot_schedules.cc',
  'status.cc', 'store_dump.cc', include_directories: includes, dependencies: [base, dependencies['tomlplusplus']])
backup = declare_dependency(link_with: backup_lib, dependencies: base)
