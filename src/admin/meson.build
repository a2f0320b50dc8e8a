admin_sources = []
subdir('output')
subdir('mounts')
subdir('cluster')
