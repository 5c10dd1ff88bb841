# Registers the tests of the tables (tests.txt). The simulator's build has the suite nodesim, and other builds the rest.
# Reading a file makes Meson reconfigure when it changes.
table_runner = files('../run')
fs.read('rows.py')
fs.read('run.py')
foreach line : run_command(table_runner, '--meson', check: true).stdout().strip('\n').split('\n')
  fields = line.split('\t') # see print_for_meson() in run.py
  fs.read(fields[0])
  name = fields[1]
  if name.startswith('nodesim/') != nodesim
    continue
  endif
  if nodesim
    programs = [node_image, lab_library]
    row_env = {'SLOTWIRE_NODESIM': meson.project_build_root() / 'tests/nodesim'}
  else
    programs = [slotwire]
    row_env = tests_env
  endif
  foreach variable : fields[6].split()
    programs += [get_variable(variable)]
  endforeach
  test(name, table_runner, args: name, suite: fields[2].split(), timeout: fields[3].to_int(),
    priority: fields[4].to_int(), is_parallel: fields[5] == 'False', env: row_env, depends: programs)
endforeach
