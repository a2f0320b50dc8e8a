client_data_sources += files('block_plan.cc', 'degraded_reads.cc', 'encoded_objects.cc', 'fragment_queries.cc', 'row_cache.cc',
  'unit_read.cc')
