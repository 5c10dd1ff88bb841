"""Known bugs of Redis 7.0 that slotwire does not reproduce; in most cases it behaves like later Redis versions.

is_corrected() accepts the differing replies. The other functions rewrite commands that would make the data diverge."""
import re

from tests.lib.resp import Error

LATER_ERRORS = (b"ERR syntax error", b"ERR value is not an integer or out of range")
NO_COUNTERPART = b"-9223372036854775808"
# These change a stream but not its entries, which Redis reports neither to WATCH nor to tracking clients.
STREAM_STATE_WRITES = (b"XGROUP", b"XREADGROUP", b"XACK", b"XCLAIM", b"XAUTOCLAIM", b"XSETID")


def is_number(word):
    return bool(re.fullmatch(rb"0|-?[1-9]\d{0,18}", word)) and -2**63 <= int(word) < 2**63


def is_corrected(command, ours, theirs):
    """Returns whether ours is the corrected reply and theirs is the known Redis 7.0 reply."""
    name = command[0].upper()
    if name in (b"BITCOUNT", b"BITPOS"):  # the arguments are validated before the key is read
        old = theirs in (0, -1) or isinstance(theirs, Error) and theirs.startswith(b"WRONGTYPE")
        return isinstance(ours, Error) and ours in LATER_ERRORS and old and with_sound_range(command) != command
    if ours == Error(b"ERR timeout is out of range"):
        return theirs == Error(b"ERR timeout is negative")
    if name in (b"GETRANGE", b"SUBSTR"):  # the end offset is before the first byte, which -1 never is
        return ours == b"" and isinstance(theirs, bytes) and len(theirs) == 1 and int(command[3]) < -1
    if name == b"XREADGROUP" and isinstance(theirs, Error):  # the stream or group was deleted while blocked
        gone = theirs.startswith((b"UNBLOCKED the stream key", b"NOGROUP the consumer group this client"))
        return gone and isinstance(ours, Error) and ours.startswith((b"NOGROUP No such key", b"WRONGTYPE"))
    return False


def with_sound_range(command):
    """Strips invalid BITCOUNT and BITPOS ranges, which 7.0 accepts for a missing key. The error would abort a
    script."""
    given = {b"BITCOUNT": 2, b"BITPOS": 3}.get(command[0].upper(), len(command))
    range_ = command[given:]
    sound = all(is_number(w) for w in range_[:2]) and len(range_) <= 3 and all(w.upper() in (b"BIT", b"BYTE") for w in range_[2:])
    return command if sound and (given == 3 or len(range_) != 1) else command[:given]


def with_counterpart(count):
    """Replaces INT64_MIN, which cannot be negated: LREM and LPOS reject it, but 7.0 accepts it."""
    return b"-9223372036854775807" if count == NO_COUNTERPART else count


def without_nan_products(command):
    """Avoids weights that produce 0 * infinity. ZINTER treats that as 0, but 7.0 does so only for the first set."""
    words = [w.upper() for w in command]
    if not words[0].startswith(b"ZINTER") or b"WEIGHTS" not in words:
        return command
    at = words.index(b"WEIGHTS")
    return command[:at] + [{b"0": b"0.25", b"inf": b"1e299"}.get(w, w) for w in command[at:]]


def with_equal_watch(command):
    """Replaces the commands that invalidate WATCH on one server only: an LTRIM that removes nothing does so in 7.0,
    and those of STREAM_STATE_WRITES in slotwire."""
    if command[0].upper() in STREAM_STATE_WRITES:
        return [b"PING"]
    return [b"LLEN", command[1]] if command[0].upper() == b"LTRIM" and len(command) > 1 else command
