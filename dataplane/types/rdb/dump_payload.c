#include "dump_payload.h"
#include "rdb_crc.h"
#include "rdb_format.h"

#define CRC_BYTES 8
#define SUM_BYTES_PER_STEP ((size_t)128 << 10)
#define SUM_PIECE 4096

void dump_payload_begin(struct dump_payload *p, const struct rdb_value *v, bool compress)
{
    *p = (struct dump_payload){.out.may_fail = true,
                               .writer = {.out = &p->out, .compress = compress},
                               .version = rdb_value_version(v)};
    rdb_write_byte(&p->writer, rdb_value_type(v));
    rdb_encoder_init(&p->encoder, v);
}

static void footer_begin(struct dump_payload *p)
{
    p->encoded = true;
    rdb_write_le(&p->out, p->version, 2);
    outbuf_cursor_reset(&p->out, &p->summed_to);
}

void dump_payload_close(struct dump_payload *p)
{
    p->version = RDB_VERSION_WRITTEN;
    footer_begin(p);
}

/* True: all of out is in the checksum. */
static bool sum_step(struct dump_payload *p)
{
    uint8_t piece[SUM_PIECE];
    size_t end =
        p->out.len - p->summed < SUM_BYTES_PER_STEP ? p->out.len : p->summed + SUM_BYTES_PER_STEP;
    while (p->summed < end) {
        size_t len = end - p->summed < SUM_PIECE ? end - p->summed : SUM_PIECE;
        outbuf_copy(&p->out, &p->summed_to, piece, len);
        p->crc = rdb_crc(p->crc, piece, len);
        p->summed += len;
    }
    return end == p->out.len;
}

bool dump_payload_step(struct dump_payload *p)
{
    if (p->out.failed)
        return true;
    if (!p->encoded) {
        if (!rdb_encoder_step(&p->encoder, &p->writer, DUMP_STEP_BUDGET))
            return false;
        footer_begin(p);
    }
    if (!sum_step(p))
        return false;
    rdb_write_le(&p->out, p->crc, CRC_BYTES);
    return true;
}

void dump_payload_fini(struct dump_payload *p)
{
    rdb_encoder_fini(&p->encoder);
    outbuf_clear(&p->out);
}

enum dump_verdict dump_check_step(struct dump_check *check, struct slice payload)
{
    if (payload.len < DUMP_FOOTER_BYTES)
        return DUMP_WRONG_FOOTER;
    const uint8_t *footer = payload.data + payload.len - DUMP_FOOTER_BYTES;
    check->version = (unsigned)rdb_load_le(footer, 2);
    uint64_t stated = rdb_load_le(footer + 2, CRC_BYTES);
    if (stated == 0 && check->version >= RDB_VERSION_TTL && check->version < RDB_VERSION_VALKEY)
        return DUMP_VALID;
    size_t left = payload.len - CRC_BYTES - check->summed;
    size_t len = left < SUM_BYTES_PER_STEP ? left : SUM_BYTES_PER_STEP;
    check->crc = rdb_crc(check->crc, payload.data + check->summed, len);
    check->summed += len;
    if (len < left)
        return DUMP_GOES_ON;
    return stated == check->crc ? DUMP_VALID : DUMP_WRONG_FOOTER;
}
