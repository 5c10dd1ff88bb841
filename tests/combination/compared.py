"""First phase of a round: one client sends the same commands and scripts to the node and to redis-server."""
from tests.combination.requests_mixed import Commands, Scripts
from tests.conformance import differential, oracle, scripts
from tests.lib.cluster import Failed


def check_data(shard, phase):
    if not oracle.same_data(shard.primary, shard.oracle.client):
        raise Failed("DEBUG DIGEST after the %s differs from that of redis-server" % phase)


def run(shard, mix, batches):
    rng = mix.fork_rng()
    commands, script_requests = Commands(rng, mix, shard.oracle.client), Scripts(rng, mix, shard.oracle.client)
    connect = lambda: (mix.connect(shard.primary.host), mix.connect(shard.oracle.host, shard.oracle.port))
    script_pair = scripts.Pair(*connect(), mix.protocol)
    command_pair = differential.Pair(*connect(), mix.protocol)
    try:
        for _ in range(batches):
            command_pair.run(commands.batch(differential.BATCH))
        check_data(shard, "commands")
        shard.check_replica()
        # The script generator relies on the types that it has given to its own keys.
        for client in shard.primary, shard.oracle.client:
            client.call("FLUSHALL")
        for _ in range(batches // 2):
            differences = script_pair.differences(script_requests.batch(10))
            if differences:
                raise Failed("a script's reply differs from that of redis-server\n" + differences[0])
        check_data(shard, "scripts")
    except differential.Difference as e:
        raise Failed("a reply differs from that of redis-server: %s\nafter\n  %s" %
                     (e, "\n  ".join(repr(c)[:200] for c in command_pair.recent))) from None
    finally:
        for client in command_pair.clients + script_pair.clients:
            client.close()
