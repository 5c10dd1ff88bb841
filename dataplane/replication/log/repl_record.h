/* What an lcore hands in for one ticket. Private to replication/log/. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Many records of one lcore, freed together. Owner: the lcore, but for taken. */
struct repl_block {
    struct repl_block *next;
    uint32_t size, used;
    uint32_t handed_in;      /* records; w, r: the lcore */
    _Atomic(uint32_t) taken; /* of them, merged; w: who merges (release), r: the lcore (acquire) */
    _Alignas(16) uint8_t bytes[];
};

struct repl_record {
    struct repl_block *block; /* NULL: allocated by itself, freed when merged */
    size_t len;
    size_t skip;   /* bytes at the front that do not count */
    bool selected; /* no SELECT goes before it: first_database means nothing */
    /* Of its first command, and what the stream is in behind it. */
    uint16_t first_database, last_database; /* the latter may be REPL_SAME_DATABASE */
    uint8_t bytes[];
};

/* Of a command that changed something and is propagated as nothing. */
extern struct repl_record repl_record_empty;

/* There was no memory for a record of so many bytes, one at least. Records lie at even addresses.
 */
static inline struct repl_record *repl_record_lost(uint64_t bytes)
{
    return (struct repl_record *)(uintptr_t)(bytes << 1 | 1);
}

/* 0: it is none. */
static inline uint64_t repl_record_lost_bytes(const struct repl_record *r)
{
    return (uintptr_t)r & 1 ? (uint64_t)(uintptr_t)r >> 1 : 0;
}
