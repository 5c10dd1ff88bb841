"""Writes the requests of one kind of run.sh to standard output: requests.py KIND COUNT."""
import sys

KEY = b"#" * 10  # stands for the key in a template
SESSION_GENERATIONS = 4
KEYS_PER_WRITE = 10000


def request(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


def creation(kind: str) -> bytes:
    """Returns the requests that create one key."""
    name, *options = kind.split("-")
    count = next((int(option) for option in options if option.isdigit()), 5)
    values = [b"%d" % (100000 + i) if "int" in options else b"element%09d" % i for i in range(count)]
    if "long" in options:
        values = [value.ljust(100, b"x") for value in values]
    command, elements = {
        "string": (b"SET", [[b"%032d" % 7]]),
        "hash": (b"HSET", [[b"field%d" % i, value] for i, value in enumerate(values)]),
        "list": (b"RPUSH", [[value] for value in values]),
        "set": (b"SADD", [[value] for value in values]),
        "zset": (b"ZADD", [[b"%d" % i, value] for i, value in enumerate(values)]),
    }[name]
    if "grown" in options:
        requests = b"".join(request(command, KEY, *element) for element in elements)
    else:
        requests = request(command, KEY, *(word for element in elements for word in element))
    if "fieldttl" in options:
        fields = [element[0] for element in elements]
        requests += request(b"HEXPIRE", KEY, b"3600", b"FIELDS", b"%d" % count, *fields)
    return requests + (request(b"EXPIRE", KEY, b"3600") if "ttl" in options else b"")


def write(template: bytes, keys: range, deleted_before: int = 0) -> None:
    """With deleted_before, each new key is followed by the deletion of the key that is older by that many."""
    deletion = request(b"DEL", KEY)
    for start in range(0, len(keys), KEYS_PER_WRITE):
        parts = []
        for key in keys[start:start + KEYS_PER_WRITE]:
            parts.append(template.replace(KEY, b"%010d" % key))
            if deleted_before:
                parts.append(deletion.replace(KEY, b"%010d" % (key - deleted_before)))
        sys.stdout.buffer.write(b"".join(parts))


def write_sessions(count: int) -> None:
    pairs = [word for i in range(8) for word in (b"field%d" % i, b"value%019d" % i)]
    template = (request(b"HSET", KEY, *pairs[:12]) + request(b"EXPIRE", KEY, b"3600") +
                request(b"HSET", KEY, *pairs[12:]) + request(b"HGETALL", KEY))
    write(template, range(count))
    write(template, range(count, SESSION_GENERATIONS * count), deleted_before=count)


if __name__ == "__main__":
    if sys.argv[1] == "sessions":
        write_sessions(int(sys.argv[2]))
    else:
        write(creation(sys.argv[1]), range(int(sys.argv[2])))
