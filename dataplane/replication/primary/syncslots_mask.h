/* Hides the CLUSTER SYNCSLOTS records of the replication log from one replica. Redis logs them as
 * errors, and tools such as RedisShake exit. Each is replaced by a PING of the same length, so the
 * replica's offsets stay those of the log.
 *
 * Owner: the lcore of the replica's link. A call scans a bounded number of arguments. */
#pragma once
#include "byte_chain.h"

/* All zero is a valid start for a reader at the beginning of a command. */
struct syncslots_mask {
    bool passes_conf;   /* the replica is Redis 8, whose own records are SYNCSLOTS CONF */
    uint64_t clean_end; /* the bytes before this offset can be sent as they are */
    uint64_t args_left; /* of the command that continues there */
};

/* For a reader that has reached clean_end, and is before `end`, where a command ends. If a record
 * to hide comes next, moves the reader past it, appends its replacement to out, and returns its
 * length. Otherwise advances clean_end, over the bytes that the reader has, and returns 0. */
size_t syncslots_mask_advance(struct syncslots_mask *m, struct chain_reader *log, uint64_t end,
                              struct outbuf *out);
