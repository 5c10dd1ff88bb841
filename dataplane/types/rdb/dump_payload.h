/* A value as DUMP gives it and RESTORE takes it: type byte, value as in an RDB file, version (2,
 * LE), checksum of all before it (8, LE).
 *
 * Owner: one lcore. Both directions go in steps of some 20 to 80 µs (a piece of LZF is
 * the longest). */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "outbuf.h"
#include "rdb_value.h"
#include "threshold.h"

#define DUMP_FOOTER_BYTES 10
#define DUMP_FOOTER_ERROR "ERR DUMP payload version or checksum are wrong"
/* What one step may do, in terms of rdb_value.h. */
#define DUMP_STEP_BUDGET THRESHOLD(STEPS, 8192, 256)

struct dump_payload {
    struct outbuf out; /* the payload, complete once step() has said so, unless out.failed */
    struct rdb_writer writer;
    struct rdb_encoder encoder;
    unsigned version;
    bool encoded;
    struct outbuf_cursor summed_to;
    size_t summed;
    uint64_t crc;
};

/* v must not change until it is encoded (the caller holds a reference, or its slot). compress:
 * rdbcompression. */
void dump_payload_begin(struct dump_payload *p, const struct rdb_value *v, bool compress);
/* Something else than a value: out has all but the footer. */
void dump_payload_close(struct dump_payload *p);
/* True: complete; the caller takes out. */
bool dump_payload_step(struct dump_payload *p);
/* At any time; drops what was not taken from out. */
void dump_payload_fini(struct dump_payload *p);

enum dump_verdict { DUMP_VALID, DUMP_WRONG_FOOTER, DUMP_GOES_ON };
struct dump_check {
    unsigned version; /* of RDB: whose types it has (rdb_format.h); any may be there */
    size_t summed;
    uint64_t crc;
};
/* The footer of an untrusted payload, its checksum in steps; zero at first. A checksum of zero is
 * not verified in Redis's own RDB versions: Redis 8 omits it during slot migration. */
enum dump_verdict dump_check_step(struct dump_check *check, struct slice payload);
