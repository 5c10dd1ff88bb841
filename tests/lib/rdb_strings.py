"""Reads the strings in an RDB file: values, and the elements of small hashes, lists, sets and sorted sets. The file must have
one database, no TTLs and no compression. It shares no code with the node."""
import io

from tests.lib.cluster import Failed

STRING, SLOT_INFO, AUX, RESIZE, SELECT, END = 0, 244, 250, 251, 254, 255
SET, HASH_LISTPACK, ZSET_LISTPACK, QUICKLIST, SET_LISTPACK = 2, 16, 17, 18, 20
LISTPACK_HEADER_BYTES, LISTPACK_END = 6, 255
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


def _listpack(file):
    """Knows only integers below 128, and strings of less than 64 bytes."""
    pack, elements = io.BytesIO(_string(file)[LISTPACK_HEADER_BYTES:]), []
    while (first := _take(pack, 1)[0]) != LISTPACK_END:
        if first >= 0xc0:
            raise Failed("the RDB file has a listpack entry that starts with %#x" % first)
        elements.append(b"%d" % first if first < 0x80 else _take(pack, first & 0x3f))
        _take(pack, 1)  # the entry's length
    return elements


def _set(file):
    return [_string(file) for _ in range(_length(file, _take(file, 1)[0]))]


def _quicklist(file):
    elements = []
    for _ in range(_length(file, _take(file, 1)[0])):
        _take(file, 1)  # the kind of the node
        elements += _listpack(file)
    return elements


READERS = {STRING: _string, SET: _set, QUICKLIST: _quicklist, HASH_LISTPACK: _listpack, ZSET_LISTPACK: _listpack,
           SET_LISTPACK: _listpack}


def rdb_strings(content):
    """Returns {key: a string, or a flat list of them}. Raises Failed for an incomplete file or any other content."""
    file, found = io.BytesIO(content), {}
    if not _take(file, HEADER_BYTES).startswith(b"REDIS"):
        raise Failed("this is no RDB file")
    while (code := _take(file, 1)[0]) != END:
        if code in READERS:
            key = _string(file)
            found[key] = READERS[code](file)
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
