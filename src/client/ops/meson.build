client_core_sources += files('attribute_ops.cc', 'call_context.cc', 'clone_ops.cc', 'data_ops.cc',
  'directory_reader.cc', 'entry_change.cc', 'key_access.cc', 'local_change.cc', 'mutation.cc', 'namespace_ops.cc',
  'local_attributes.cc', 'local_rename.cc', 'local_rights.cc', 'open_file.cc', 'totals_ops.cc',
  'tree_ops.cc', 'loss_checks.cc', 'rename_order.cc', 'snapshot_ops.cc', 'trash_ops.cc')
