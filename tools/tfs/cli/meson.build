tfs_sources += files('command.cc', 'input_text.cc', 'lfs_gaps.cc', 'ost_names.cc')
