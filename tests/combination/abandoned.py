"""Second phase, with "disconnects": clients go away while their script or transaction moves the elements of a large key.

Whether or not the request has run, the two keys together must hold every element."""
import socket
import struct
import time

from tests.lib.cluster import expect, within
from tests.lib.resp import encode

COUNT = 1500
KEYS = ("{t}from", "{t}to")
SPIN = "for i = 1, tonumber(ARGV[1]) do end\n"
# How each type is filled and counted, and a script that moves the elements of KEYS[1] to KEYS[2].
TYPES = (
    (lambda i: ("RPUSH", KEYS[0], i), "LLEN",
     "for _, v in ipairs(redis.call('LRANGE', KEYS[1], 0, -1)) do redis.call('RPUSH', KEYS[2], v) end"),
    (lambda i: ("SADD", KEYS[0], "m%d" % i), "SCARD",
     "for _, v in ipairs(redis.call('SMEMBERS', KEYS[1])) do redis.call('SADD', KEYS[2], v) end"),
    (lambda i: ("ZADD", KEYS[0], i, i), "ZCARD",
     "for _, v in ipairs(redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', 'inf')) do redis.call('ZADD', KEYS[2], v, v) end"),
    (lambda i: ("HSET", KEYS[0], i, i), "HLEN",
     "for _, v in ipairs(redis.call('HKEYS', KEYS[1])) do redis.call('HSET', KEYS[2], v, v) end"),
    (lambda i: ("XADD", KEYS[0], "%d-1" % i, "f", i), "XLEN",
     "for _, e in ipairs(redis.call('XRANGE', KEYS[1], '-', '+')) do redis.call('XADD', KEYS[2], e[1], unpack(e[2])) end"),
)


def reset(client):
    """Closes the connection with a RST."""
    client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.close()


def request(rng, admin, body, keys):
    arguments = (2, *keys, rng.choice((0, 100000, 1000000)))
    form = rng.randrange(3)
    if form == 0:
        return [("EVAL", body, *arguments)]
    if form == 1:
        return [("MULTI",), ("PING",), ("EVAL", body, *arguments), ("EXEC",)]
    library = "#!lua name=move\nredis.register_function('move', function(KEYS, ARGV) %s end)" % body
    expect("FUNCTION LOAD", admin.call("FUNCTION", "LOAD", "REPLACE", library), b"move")
    return [("FCALL", "move", *arguments)]


def run(shard, mix, times):
    rng, admin = mix.fork_rng(), shard.primary
    for _ in range(times):
        add, length, move = rng.choice(TYPES)
        admin.pipeline([("DEL", *KEYS)] + [add(i) for i in range(COUNT)])
        body = SPIN + "if redis.call('EXISTS', KEYS[1]) == 0 then return end\n" + move + "\nredis.call('DEL', KEYS[1])"
        client_ids = []
        for keys in KEYS, KEYS[::-1], KEYS:
            client = mix.connect(admin.host)
            client_id = client.call("CLIENT", "ID")
            client_ids.append(client_id)
            client.send_raw(b"".join(map(encode, request(rng, admin, body, keys))))
            time.sleep(rng.random() * 0.005)
            if rng.random() < 0.5:
                admin.call("CLIENT", "KILL", "ID", client_id)
            reset(client)
            lengths = admin.pipeline([("MULTI",), (length, KEYS[0]), (length, KEYS[1]), ("EXEC",)])[-1]
            expect("%s of both keys after a client went away" % length, sorted(lengths), [0, COUNT])
        # Another lcore may not have read a request yet. It must not run while the next keys are being filled.
        within(60, "the clients are gone", lambda: admin.call("CLIENT", "LIST", "ID", *client_ids) == b"")
