/* What the files of the snapshot share. */
#pragma once
#include "cut.h"
#include "rdb_record.h"
#include "snapshot.h"

/* A large value that is written in pieces. */
struct snapshot_value {
    struct snapshot_value *next;
    struct outbuf out; /* its record, as far as it has not left */
    struct rdb_writer writer;
    struct rdb_encoder encoder;
    bool encoded, streams; /* streams: some of it has left */
    unsigned database;     /* that its record selects */
    /* One of these, to be given back. */
    struct bigstr *big;
    struct frozen *view;
    uint64_t kept_bytes;       /* of big, that only this one has any more */
    uint64_t duplicated_bytes; /* the last result of snapshot_value_duplicated_bytes() */
};

/* What one lcore does of it; w, r: that lcore alone, but for the mails. */
struct snapshot_part {
    struct snapshot *snapshot;
    struct worker *worker;
    struct mail begin, finish;
    struct outbuf out;            /* whole records */
    unsigned database;            /* that they end in; NO_DATABASE: they begin with SELECT */
    _Atomic(uint64_t) kept_bytes; /* of out and behind first, as told to the others */
    struct snapshot_value *first, **last; /* nobody can change them any more */
    struct snapshot_value *unweighed;     /* from here on they are not in kept_bytes yet */
    uint64_t values_bytes;                /* kept_bytes of the others */
    _Atomic(int64_t) view_bytes;          /* of the queued views; w: any lcore */
    /* The sum over the values after first, which any lcore reads. They are estimated in turn. */
    _Atomic(uint64_t) duplicated_bytes;
    struct snapshot_value *estimate_next; /* NULL: the one after first */
    uint64_t estimate_us;                 /* when that is due */
    bool in_slot;
    uint16_t slot;
};

#define NO_DATABASE UINT32_MAX

struct snapshot {
    struct snapshot_options options;
    char repl_id[41];
    struct worker *worker;
    struct ks_cut *cut;
    /* As they lay at the cut: SWAPDB may move them meanwhile. Records select theirs when there are
     * keys in several. */
    struct ks_database *databases;
    unsigned database_count;
    bool selects;
    uint32_t slots; /* of the keyspace */
    struct mail ended;
    uint64_t limit_bytes;
    _Atomic(bool) given_up, no_memory;
    _Atomic(bool) finishing;
    _Atomic(uint32_t) next_slot;
    /* Slots and values that are left; 0: all bytes are in the parts' queues. */
    _Atomic(uint32_t) left;
    _Atomic(uint32_t) parts_left;
    /* Of the chain: whoever gets the flag appends. */
    _Atomic(bool) appending;
    const struct snapshot_value *stream; /* begun, nothing else may come between */
    struct byte_chain *chain;
    uint64_t crc;
    bool checksum;
    struct snapshot_part parts[];
};

/* ---- snapshot.c ---- */
bool snapshot_failed(const struct snapshot *s);
/* There is no memory for it. Any thread. */
void snapshot_fail(struct snapshot *s);
/* What was counted in left is done. */
void snapshot_left_drop(struct snapshot *s);
/* It has failed: ends it, if w is where it began. */
void snapshot_finish(struct snapshot *s, const struct worker *w);
/* Readers are far behind; walking waits. */
bool snapshot_is_full(const struct snapshot *s);
/* All readers have enough for now; only what writers keep is added. */
bool snapshot_is_ahead(const struct snapshot *s);
/* Twice as far: what writers keep would go beyond all bounds. */
bool snapshot_is_flooded(const struct snapshot *s, const struct worker *w);

/* ---- snapshot_write.c ---- */
void snapshot_write_head(struct snapshot *s, struct outbuf *out, uint64_t log_end);
/* Moves out's bytes to the chain. from: the value that they belong to, NULL: whole records; last:
 * the value ends with them. False: not now. */
bool snapshot_append(struct snapshot *s, struct outbuf *out, const struct snapshot_value *from,
                     bool last);
/* Its whole records; the next one begins with SELECT. False: not now. */
bool snapshot_part_append(struct snapshot_part *p);
/* The end of the file. */
bool snapshot_write_end(struct snapshot *s);
/* All of e, which stands in slot, at once: it is small. */
void snapshot_write_entry(struct snapshot_part *p, uint16_t slot, const struct entry *e,
                          bool compress);
/* At the cut. */
unsigned snapshot_database(const struct snapshot *s, uint16_t slot);
/* What comes next on out, which is in *at, is a record of database. */
void snapshot_select(const struct snapshot *s, struct outbuf *out, unsigned *at, unsigned database);
/* Returns e's value, to be encoded for the snapshot's reader. */
static inline struct rdb_value snapshot_value_of(const struct snapshot *s, const struct entry *e)
{
    struct rdb_value value = rdb_value_of(e);
    value.dialect = s->options.for_valkey ? RDB_FOR_VALKEY : RDB_FOR_REDIS;
    return value;
}

/* ---- snapshot_value.c ---- */
/* [locked] Returns e's value as it is now, to be written incrementally: a large string or an
 * aggregate. A string needs no lock. Returns NULL when out of memory. */
struct snapshot_value *snapshot_value_new(struct snapshot_part *p, uint16_t slot,
                                          const struct entry *e);
void snapshot_value_free(struct worker *w, struct snapshot_value *v);
/* Estimates how much memory writers have added to v since it was queued, by duplicating the parts
 * that it shares with the live value. */
uint64_t snapshot_value_duplicated_bytes(const struct snapshot_value *v);
enum value_progress { VALUE_GOES_ON, VALUE_WAITS, VALUE_WRITTEN };
enum value_progress snapshot_value_write(struct snapshot_part *p, struct snapshot_value *v);

/* ---- snapshot_walk.c ---- */
extern const struct ks_cut_ops snapshot_cut_ops;
/* Drops what the part has not written. */
void snapshot_part_clear(struct snapshot_part *p);
