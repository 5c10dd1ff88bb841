# Order = layers: the state machines, what carries their messages, the shells that run them, the control thread.
subdir('autoconf')
subdir('cluster')
subdir('replication')
subdir('links')
subdir('monitoring')
subdir('replication/shell')
subdir('cluster/shell')
subdir('admin')
