/* Idempotent XADD (IDMP and IDMPAUTO); types/stream/xstream_idmp.h has the state.
 *
 * A stream takes its settings from the directives when it first uses the feature. Replicas get them
 * as XCFGSET, and each record as XIDMPRECORD after a plain XADD, so no replica decides by its own
 * clock or configuration whether an entry is a duplicate. Every node expires records by itself. */
#pragma once
#include "stream_args.h"
#include "xstream_idmp.h"

struct stream_idmp {
    struct slice pid, iid; /* pid is empty if XADD has neither option */
    bool automatic;        /* IDMPAUTO */
    uint8_t hash[16];      /* its iid */
    /* Between stream_idmp_prepare() and stream_idmp_commit() or stream_idmp_cancel(). */
    struct idmp_record *record;
    bool first_use;
};

/* Parses IDMP or IDMPAUTO at argv[*at], and moves *at to its last word. */
enum stream_arg arg_stream_idmp(struct call *c, uint32_t *at, struct stream_idmp *m);
/* Derives the iid of IDMPAUTO from the entry, as Redis does. */
void stream_idmp_hash(struct call *c, struct stream_idmp *m, struct xstream_pairs pairs);
/* If the producer has sent this iid before, replies with the ID of that entry, closes a and returns
 * true. id is the ID among the arguments, or NULL for "*". */
bool stream_idmp_reply_duplicate(struct call *c, struct aggregate *a, const struct stream_idmp *m,
                                 const struct xstream_id *id);
/* Allocates the record, before the entry is added. Returns false when out of memory. */
bool stream_idmp_prepare(struct call *c, struct xstream *s, struct stream_idmp *m,
                         struct xstream_id id);
void stream_idmp_cancel(struct xstream *s, const struct stream_idmp *m);
/* Counts the record and propagates it. The entry must have been propagated. */
void stream_idmp_commit(struct call *c, const struct aggregate *a, const struct stream_idmp *m);
/* For XDEL. Returns true if the command is a propagated duplicate, which it has then counted. */
[[nodiscard]] bool stream_idmp_count_duplicate(const struct call *c, struct xstream *s);
