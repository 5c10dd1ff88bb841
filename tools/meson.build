# The programs that are installed with the node, to test and measure it on a user's hardware.
subdir('accept')
subdir('benchmark')
subdir('loadgen')
