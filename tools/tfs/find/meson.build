tfs_per_file_sources += files('file_details.cc', 'find.cc', 'find_details.cc', 'find_printf.cc',
  'find_query.cc', 'find_tests.cc', 'find_times.cc', 'lost_objects.cc', 'path2fid.cc')
