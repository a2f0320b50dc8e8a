# Talks to a cluster as an administrator, and judges its health. For tfs and the manager.
admin_sources = []
foreach folder : ['output', 'cluster', 'services', 'health', 'reports']
  subdir(folder)
endforeach

admin_needs = [striping, tiering, activity, backup_formats, base, rpc, auth_rpc, dependencies['nlohmann_json']]
admin_lib = static_library('admin', admin_sources, dependencies: admin_needs, override_options: unoptimized)
admin = declare_dependency(link_with: admin_lib, dependencies: admin_needs)
