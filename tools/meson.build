# The programs that are installed with the node, to test and measure it on a user's hardware.
# Each Python program is one archive. It is made during configuration, so that "meson install --no-rebuild" has it after a
# build of the node alone. A change to a listed module configures again.
make_zipapp = [find_program('make_zipapp.py'), '@OUTPUT@', meson.project_version(), '@INPUT@']
subdir('accept')
subdir('benchmark')
subdir('loadgen')
