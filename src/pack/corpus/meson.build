engine_sources += files('corpus_lines.cc', 'corpus_tar.cc', 'index_job.cc')
