/* The checksums of an incremental AOF file (docs/reference/aof.md). A frame is a header line and
 * the bytes that it covers, which are whole commands or annotations:
 *
 *   #SUM:LENGTH:CRC:CHECK\r\n
 *
 * LENGTH is decimal. CRC is the CRC-32C of those bytes, and CHECK that of the header's offset and
 * of the line before it, both as eight hexadecimal digits. Redis and Valkey skip the line. Because
 * the header comes first and checks itself, a damaged length cannot look like an interrupted write.
 *
 * Bytes between frames, which another server or an earlier release has written, are not checked.
 * Offsets count from the file's first command, so inserting a first line invalidates all headers,
 * and leaves a file without checksums.
 *
 * Pure. */
#pragma once
#include <stdint.h>
#include "slice.h"

#define AOF_FRAME_MAGIC "#SUM:"
constexpr size_t AOF_FRAME_HEADER_SIZE = 48;

struct aof_frame {
    uint64_t offset; /* of the header */
    uint64_t len;
    uint32_t crc;
};

/* Continues a checksum that began with 0. */
uint32_t aof_frame_crc(uint32_t crc, struct slice bytes);
/* Returns the header, as a slice of `text`. It is padded to at least least_len bytes. */
struct slice aof_frame_print(struct aof_frame frame, size_t least_len,
                             char text[AOF_FRAME_HEADER_SIZE]);

enum aof_reader_state : uint8_t {
    AOF_READER_BETWEEN, /* at the start, or after a frame */
    AOF_READER_HEADER,
    AOF_READER_BODY,
    AOF_READER_UNCHECKED,
    AOF_READER_DAMAGED,
};

/* Verifies a file's bytes in order. It starts zeroed, or with `offset` at a header. */
struct aof_reader {
    uint64_t offset; /* of the next byte */
    enum aof_reader_state state;
    struct aof_frame frame; /* the last one that has begun; if damaged, the one that is */
    uint64_t body_offset;   /* of that frame */
    uint64_t header_bytes;  /* of all frames */
    uint64_t unchecked_end; /* of the last bytes outside the frames */
    /* Private to aof_frame.c. */
    uint32_t crc;
    bool follows_frame;
    size_t line_len;
    char line[AOF_FRAME_HEADER_SIZE];
};

/* Returns false if the file is damaged. */
bool aof_reader_feed(struct aof_reader *r, struct slice bytes);
/* For AOF_READER_BODY: returns a header of the same length that ends the frame at r->offset. */
struct slice aof_reader_seal(const struct aof_reader *r, char text[AOF_FRAME_HEADER_SIZE]);
