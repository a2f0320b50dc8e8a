tfs_per_file_sources += files('assignment.cc', 'file_ranges.cc', 'hostlist.cc', 'input_files.cc', 'locate.cc', 'node_reports.cc',
  'node_set.cc')
