# What to expire, prove and restore. It needs neither a server nor restic.
backup_plan_lib = static_library('backup_plan', 'expiry.cc', 'merged_tree.cc', 'proof_sample.cc', 'restore_errors.cc',
  'restore_plan.cc', 'stored_entries.cc', include_directories: includes, dependencies: backup_formats)
backup_plan = declare_dependency(link_with: backup_plan_lib, dependencies: backup_formats)
