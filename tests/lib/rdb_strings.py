"""Reads an RDB file that has only strings without TTLs in one database, and was written with `rdbcompression no`. It shares
no code with the node."""
import io

from tests.lib.cluster import Failed

STRING, SLOT_INFO, AUX, RESIZE, SELECT, END = 0, 244, 250, 251, 254, 255
LENGTHS_AFTER = {SLOT_INFO: 3, RESIZE: 2, SELECT: 1}
HEADER_BYTES, CHECKSUM_BYTES = 9, 8
INTEGER_BYTES = {0xc0: 1, 0xc1: 2, 0xc2: 4}
LENGTH_BYTES = {0x80: 4, 0x81: 8}


def _take(file, count):
    data = file.read(count)
    if len(data) != count:
        raise Failed("the RDB file is truncated")
    return data


def _length(file, first):
    if first < 0x40:
        return first
    if first < 0x80:
        return (first & 0x3f) << 8 | _take(file, 1)[0]
    if first not in LENGTH_BYTES:
        raise Failed("the RDB file has a length that starts with %#x" % first)
    return int.from_bytes(_take(file, LENGTH_BYTES[first]), "big")


def _string(file):
    first = _take(file, 1)[0]
    if first in INTEGER_BYTES:
        return b"%d" % int.from_bytes(_take(file, INTEGER_BYTES[first]), "little", signed=True)
    return _take(file, _length(file, first))


def rdb_strings(content):
    """Returns {key: value}. Raises Failed for an incomplete file or any other content."""
    file, found = io.BytesIO(content), {}
    if not _take(file, HEADER_BYTES).startswith(b"REDIS"):
        raise Failed("this is no RDB file")
    while (code := _take(file, 1)[0]) != END:
        if code == STRING:
            key = _string(file)
            found[key] = _string(file)
        elif code == AUX:
            _string(file)
            _string(file)
        elif code in LENGTHS_AFTER:
            for _ in range(LENGTHS_AFTER[code]):
                _length(file, _take(file, 1)[0])
        else:
            raise Failed("the RDB file has the type or opcode %d" % code)
    _take(file, CHECKSUM_BYTES)
    return found
