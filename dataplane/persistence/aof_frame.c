#include "aof_frame.h"
#include <endian.h>
#include <inttypes.h>
#include <isa-l/crc.h>
#include <stdio.h>
#include <stdlib.h>

constexpr size_t MAGIC_LEN = sizeof(AOF_FRAME_MAGIC) - 1;
constexpr size_t CHECK_LEN = sizeof("01234567\r\n") - 1;
constexpr size_t FIXED_LEN = MAGIC_LEN + sizeof(":01234567:") - 1 + CHECK_LEN;
constexpr size_t CRC_STEP_BYTES = 1 << 30; /* ISA-L takes an int */

uint32_t aof_frame_crc(uint32_t crc, struct slice bytes)
{
    for (size_t at = 0; at < bytes.len; at += CRC_STEP_BYTES) {
        size_t len = bytes.len - at < CRC_STEP_BYTES ? bytes.len - at : CRC_STEP_BYTES;
        crc = ~crc32_iscsi((uint8_t *)(uintptr_t)(bytes.data + at), (int)len, ~crc);
    }
    return crc;
}

struct slice aof_frame_print(struct aof_frame frame, size_t least_len,
                             char text[AOF_FRAME_HEADER_SIZE])
{
    int digits = least_len > FIXED_LEN ? (int)(least_len - FIXED_LEN) : 1;
    size_t len = (size_t)snprintf(text, AOF_FRAME_HEADER_SIZE,
                                  AOF_FRAME_MAGIC "%0*" PRIu64 ":%08" PRIx32 ":", digits, frame.len,
                                  frame.crc);
    uint64_t offset = htole64(frame.offset);
    uint32_t check = aof_frame_crc(0, slice_from(&offset, sizeof(offset)));
    check = aof_frame_crc(check, slice_from(text, len));
    snprintf(text + len, AOF_FRAME_HEADER_SIZE - len, "%08" PRIx32 "\r\n", check);
    return slice_from(text, len + CHECK_LEN);
}

/* ---- reading ---- */

/* Returns false unless aof_frame_print() would print exactly the collected line. */
static bool header_parse(const struct aof_reader *r, struct aof_frame *frame)
{
    char expected[AOF_FRAME_HEADER_SIZE], *end;
    if (r->line_len <= FIXED_LEN)
        return false;
    frame->len = strtoull(r->line + MAGIC_LEN, &end, 10);
    if (*end != ':')
        return false;
    frame->crc = (uint32_t)strtoul(end + 1, nullptr, 16);
    return slice_equal(aof_frame_print(*frame, r->line_len, expected),
                       slice_from(r->line, r->line_len));
}

static void body_check(struct aof_reader *r)
{
    if (r->offset - r->body_offset == r->frame.len)
        r->state = r->crc == r->frame.crc ? AOF_READER_BETWEEN : AOF_READER_DAMAGED;
}

static void line_end(struct aof_reader *r)
{
    struct aof_frame frame = {.offset = r->offset - r->line_len};
    r->line[r->line_len] = '\0';
    if (header_parse(r, &frame)) {
        r->frame = frame;
        r->body_offset = r->offset;
        r->header_bytes += r->line_len;
        r->crc = 0;
        r->state = AOF_READER_BODY;
        body_check(r);
    } else if (r->follows_frame) {
        r->frame = (struct aof_frame){.offset = frame.offset};
        r->state = AOF_READER_DAMAGED;
    } else {
        r->state = AOF_READER_UNCHECKED; /* part of a value, or of an edited file */
    }
}

static void line_add(struct aof_reader *r, uint8_t byte)
{
    bool is_header = r->line_len >= MAGIC_LEN || byte == (uint8_t)AOF_FRAME_MAGIC[r->line_len];
    r->offset++;
    r->line[r->line_len++] = (char)byte;
    if (!is_header)
        r->state = AOF_READER_UNCHECKED;
    else if (byte == '\n' || r->line_len == sizeof(r->line) - 1)
        line_end(r);
}

static void line_begin(struct aof_reader *r, bool follows_frame)
{
    r->state = AOF_READER_HEADER;
    r->follows_frame = follows_frame;
    r->line_len = 0;
}

static void body_add(struct aof_reader *r, struct slice bytes)
{
    uint64_t left = r->frame.len - (r->offset - r->body_offset);
    bytes.len = bytes.len < left ? bytes.len : (size_t)left;
    r->crc = aof_frame_crc(r->crc, bytes);
    r->offset += bytes.len;
    body_check(r);
}

static void header_seek(struct aof_reader *r, struct slice bytes)
{
    const uint8_t *found = memchr(bytes.data, AOF_FRAME_MAGIC[0], bytes.len);
    r->offset += found ? (size_t)(found - bytes.data) : bytes.len;
    if (found)
        line_begin(r, false);
}

bool aof_reader_feed(struct aof_reader *r, struct slice bytes)
{
    for (const uint64_t start = r->offset; r->offset - start < bytes.len;) {
        size_t done = (size_t)(r->offset - start);
        const struct slice rest = slice_from(bytes.data + done, bytes.len - done);
        switch (r->state) {
        case AOF_READER_BETWEEN:
            line_begin(r, true);
            break;
        case AOF_READER_HEADER:
            line_add(r, rest.data[0]);
            break;
        case AOF_READER_BODY:
            body_add(r, rest);
            break;
        case AOF_READER_UNCHECKED:
            header_seek(r, rest);
            break;
        case AOF_READER_DAMAGED:
            return false;
        }
        if (r->state == AOF_READER_UNCHECKED)
            r->unchecked_end = r->offset;
    }
    return r->state != AOF_READER_DAMAGED;
}

struct slice aof_reader_seal(const struct aof_reader *r, char text[AOF_FRAME_HEADER_SIZE])
{
    const struct aof_frame frame = {
        .offset = r->frame.offset, .len = r->offset - r->body_offset, .crc = r->crc};
    return aof_frame_print(frame, (size_t)(r->body_offset - r->frame.offset), text);
}
