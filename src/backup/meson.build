backup_lib = static_library('backup', 'class_state.cc', 'expiry.cc', 'manifest.cc', 'merged_tree.cc', 'policy.cc',
  'policy_file.cc', 'proof_sample.cc', 'quota_text.cc', 'restore_errors.cc', 'restore_plan.cc',
  'snapshot_schedules.cc', 'sorted_index.cc', 'status.cc', 'store_dump.cc', 'stored_backup.cc', 'stored_entries.cc',
  include_directories: includes, dependencies: [base, dependencies['tomlplusplus']])
backup = declare_dependency(link_with: backup_lib, dependencies: base)
