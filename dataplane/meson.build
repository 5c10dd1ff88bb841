# Order = layers: a module sees only those that are listed before it.
subdir('net')
subdir('tcp')
subdir('guard')
# Tests that need a whole node: each module adds its own, and testing/ builds them.
node_tests = {}
node_race_tests = {} # with threads: again under ThreadSanitizer
subdir('keyspace')
subdir('types')
subdir('resp')
subdir('session')
subdir('bus')
subdir('replication/log')
subdir('persistence')
subdir('replication/primary')
subdir('exec')
subdir('scripts')
subdir('replication/replica')
subdir('loading')
subdir('commands')
subdir('testing')
subdir('lcore')
