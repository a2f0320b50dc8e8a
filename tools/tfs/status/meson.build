tfs_sources += files('check.cc', 'df.cc', 'df_format.cc', 'features.cc', 'health.cc', 'stats.cc', 'stats_format.cc',
  'stats_text.cc', 'targets.cc')
