tfs_sources += files('directory_names.cc', 'getdirstripe.cc', 'getstripe.cc', 'getstripe_options.cc',
  'layout_format.cc', 'layout_yaml.cc', 'migrate.cc', 'mkdir.cc', 'setstripe.cc', 'setstripe_options.cc',
  'yaml_tree.cc')
