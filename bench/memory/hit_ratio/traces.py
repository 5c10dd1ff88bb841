"""Reads access traces: one big-endian 32-bit key per access, optionally compressed with xz."""
import lzma
import struct

XZ_MAGIC = b"\xfd7zXZ\x00"
KEY_BYTES = 4
BLOCK_BYTES = 1 << 20


class BadTrace(Exception):
    """The message names the file and the cause."""


def read(path: str, most: int) -> list[int]:
    """Returns the first keys. The rest is read too, because damage may only show at the end."""
    try:
        with open(path, "rb") as f:
            compressed = path.endswith(".xz") or f.peek(len(XZ_MAGIC)).startswith(XZ_MAGIC)
            source = lzma.LZMAFile(f, format=lzma.FORMAT_XZ) if compressed else f
            data, length = bytearray(), 0
            while block := source.read(BLOCK_BYTES):
                data += block[:most * KEY_BYTES - len(data)]
                length += len(block)
    except OSError as error:
        raise BadTrace(f"Cannot read {path}: {error.strerror}") from error
    except (lzma.LZMAError, EOFError) as error:
        raise BadTrace(f"Cannot decompress {path}: {error}") from error
    if length == 0:
        raise BadTrace(f"{path} contains no accesses")
    if length % KEY_BYTES:
        raise BadTrace(f"{path} is truncated or not a trace: its {length} bytes are not a multiple of {KEY_BYTES}")
    return list(struct.unpack(f">{len(data) // KEY_BYTES}I", data))
