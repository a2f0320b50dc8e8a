test('mkfs', find_program('mkfs.sh'), args: mkfs_trainfs, suite: ['unit', 'plain'])
if get_option('b_sanitize') == 'none'
  test('tfs_completion', find_program('test_completion.sh'), args: meson.project_build_root(), depends: cluster_programs,
    suite: ['unit', 'plain'])
  test('lint', find_program('test_lint.sh'), args: meson.project_build_root(), depends: schemas,
    suite: ['unit', 'plain'], timeout: 300)
  test('lint_manual', find_program('test_lint_manual.sh'), suite: ['unit', 'plain'])
  test('man_pages', find_program('test_pages.sh'), args: [meson.project_build_root()] + man_pages,
    depends: [cluster_programs, trainfs_gateway, trainfs_bucket_agent], suite: ['unit', 'plain'])
endif
