engine_sources += files('binary_index.cc', 'codec.cc', 'files.cc', 'index.cc', 'jsonl_rows.cc', 'pack_job.cc', 'plan.cc',
  'released_files.cc', 'row_shards.cc', 'scan.cc', 'shard_reader.cc', 'shard_writer.cc', 'spread.cc', 'unpack_job.cc', 'verify.cc', 'workers.cc',
  'corpus_lines.cc', 'corpus_tar.cc', 'index_job.cc',
  'compare.cc', 'listing.cc', 'naming.cc', 'patterns.cc', 'row_reader.cc', 'warnings.cc')
