#include "bus_pack.h"
#include <stdlib.h>
#define XXH_INLINE_ALL
#include <xxhash.h>
#include "check.h"

#define WORD 8
#define HEADER_WORDS ((BUS_HEADER_SIZE - BUS_PACKED_RUNS) / WORD)

/* The first byte of a run has its kind in the two high bits, and its words minus one below. */
enum run_kind { RUN_LITERAL, RUN_ZEROS, RUN_ONES };
#define RUN_KIND_SHIFT 6
#define RUN_WORDS_MAX (1u << RUN_KIND_SHIFT)

/* The words of the header that a short heartbeat carries, in ascending order. */
static const size_t short_fields[] = {BUS_AT_CURRENT_EPOCH, BUS_AT_OFFSET, BUS_AT_RECORDS_DIGEST};

void bus_packer_free(struct bus_packer *p)
{
    free(p->received);
    *p = (struct bus_packer){0};
}

static bool is_remembered(const uint8_t *header)
{
    unsigned type = bus_load16(header + BUS_AT_TYPE);
    bool is_heartbeat = type == BUS_PING || type == BUS_PONG;
    return is_heartbeat && bus_load32(header + BUS_AT_TOTLEN) <= BUS_HEARTBEAT_MAX;
}

/* ---- packing ---- */

bool bus_packs(const struct bus_packer *p, struct slice frame)
{
    return p->peer_unpacks && frame.len >= BUS_HEADER_SIZE && frame.len <= BUS_PACKED_FRAME_MAX &&
           !bus_type_is_publish(bus_load16(frame.data + BUS_AT_TYPE));
}

static uint64_t heartbeat_hash(const uint8_t *header, struct slice body)
{
    uint64_t hash = XXH3_64bits(body.data, body.len);
    size_t from = 0;
    for (size_t i = 0; i < count_of(short_fields); i++) {
        hash = XXH3_64bits_withSeed(header + from, short_fields[i] - from, hash);
        from = short_fields[i] + WORD;
    }
    return XXH3_64bits_withSeed(header + from, BUS_HEADER_SIZE - from, hash) | 1;
}

static enum run_kind kind_of(const uint8_t *at)
{
    uint64_t word;
    memcpy(&word, at, WORD);
    if (word == 0)
        return RUN_ZEROS;
    return word == UINT64_MAX ? RUN_ONES : RUN_LITERAL;
}

/* Returns the end of the runs. */
static uint8_t *runs_write(const uint8_t *header, uint8_t *to)
{
    const uint8_t *at = header + BUS_PACKED_RUNS;
    for (size_t left = HEADER_WORDS, words; left > 0; left -= words, at += words * WORD) {
        enum run_kind kind = kind_of(at);
        words = 1;
        while (words < left && words < RUN_WORDS_MAX && kind_of(at + words * WORD) == kind)
            words++;
        *to++ = (uint8_t)(kind << RUN_KIND_SHIFT | (words - 1));
        if (kind == RUN_LITERAL) {
            memcpy(to, at, words * WORD);
            to += words * WORD;
        }
    }
    return to;
}

static size_t short_write(const uint8_t *header, uint8_t *to)
{
    memcpy(to, BUS_SHORT_SIGNATURE, BUS_AT_TOTLEN);
    bus_store32(to + BUS_AT_TOTLEN, BUS_SHORT_SIZE);
    for (size_t i = 0; i < count_of(short_fields); i++)
        memcpy(to + BUS_SHORT_FIELDS + i * WORD, header + short_fields[i], WORD);
    return BUS_SHORT_SIZE;
}

size_t bus_pack(struct bus_packer *p, const uint8_t *header, struct slice *body,
                uint8_t head[BUS_PACKED_HEAD_MAX])
{
    if (is_remembered(header)) {
        uint64_t hash = heartbeat_hash(header, *body);
        if (hash == p->sent_hash) {
            body->len = 0;
            return short_write(header, head);
        }
        p->sent_hash = hash;
    }
    size_t len = (size_t)(runs_write(header, head + BUS_PACKED_RUNS) - head);
    memcpy(head, BUS_PACKED_SIGNATURE, BUS_AT_TOTLEN);
    bus_store32(head + BUS_AT_TOTLEN, (uint32_t)(len + body->len));
    return len;
}

/* ---- unpacking ---- */

/* Expands the runs into header, unless it is NULL. Returns the offset of the body, or 0 if the runs
 * are not exactly one header. */
static size_t runs_read(struct slice packed, uint8_t *header)
{
    size_t at = BUS_PACKED_RUNS;
    for (size_t to = BUS_PACKED_RUNS, len; to < BUS_HEADER_SIZE; to += len) {
        if (at >= packed.len)
            return 0;
        unsigned kind = packed.data[at] >> RUN_KIND_SHIFT;
        len = (packed.data[at++] % RUN_WORDS_MAX + 1) * WORD;
        size_t literal_len = kind == RUN_LITERAL ? len : 0;
        if (kind > RUN_ONES || len > BUS_HEADER_SIZE - to || literal_len > packed.len - at)
            return 0;
        if (header && kind == RUN_LITERAL)
            memcpy(header + to, packed.data + at, len);
        else if (header)
            memset(header + to, kind == RUN_ONES ? 0xff : 0, len);
        at += literal_len;
    }
    return at;
}

static bool is_short(struct slice packed)
{
    return memcmp(packed.data, BUS_SHORT_SIGNATURE, BUS_AT_TOTLEN) == 0;
}

static struct slice remembered(const struct bus_packer *p)
{
    return slice_from(p->received, bus_load32(p->received + BUS_AT_TOTLEN));
}

size_t bus_unpacked_length(const struct bus_packer *p, struct slice packed, enum bus_reason *why)
{
    if (is_short(packed) && !p->received) {
        *why = BUS_REASON_NO_HEARTBEAT;
        return 0;
    }
    struct slice source = is_short(packed) ? remembered(p) : packed;
    size_t body_at = runs_read(source, NULL), len = BUS_HEADER_SIZE + source.len - body_at;
    if (body_at == 0 || len > BUS_PACKED_FRAME_MAX) {
        *why = BUS_REASON_PACKED;
        return 0;
    }
    return len;
}

static void expand(struct slice packed, uint8_t *frame)
{
    size_t body_at = runs_read(packed, frame), body_len = packed.len - body_at;
    memcpy(frame, BUS_SIGNATURE, BUS_AT_TOTLEN);
    bus_store32(frame + BUS_AT_TOTLEN, (uint32_t)(BUS_HEADER_SIZE + body_len));
    memcpy(frame + BUS_HEADER_SIZE, packed.data + body_at, body_len);
}

bool bus_unpack(struct bus_packer *p, struct slice packed, uint8_t *frame)
{
    p->peer_unpacks = true;
    if (is_short(packed)) {
        expand(remembered(p), frame);
        for (size_t i = 0; i < count_of(short_fields); i++)
            memcpy(frame + short_fields[i], packed.data + BUS_SHORT_FIELDS + i * WORD, WORD);
        return true;
    }
    expand(packed, frame);
    if (!is_remembered(frame))
        return true;
    free(p->received);
    p->received = malloc(packed.len);
    if (p->received)
        memcpy(p->received, packed.data, packed.len);
    return p->received != NULL;
}
