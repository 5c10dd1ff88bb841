#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "persistence_worker.h"
#include "snapshot_private.h"

#define STEP_BYTES 16384 /* encoded per step: some 10 to 50 us */

struct snapshot_value *snapshot_value_new(struct snapshot_part *p, const struct key *key,
                                          const struct entry *e)
{
    struct worker *w = p->worker;
    struct snapshot_value *v = calloc(1, sizeof(*v) + key->name.len);
    if (!v)
        return NULL;
    struct rdb_value value = snapshot_value_of(p->snapshot, e);
    outbuf_init(&v->out);
    v->writer = (struct rdb_writer){.out = &v->out, .compress = w->config->rdb_compression};
    v->database = NO_DATABASE;
    if (likely_false(p->snapshot->selects))
        snapshot_select(p->snapshot, &v->out, &v->database,
                        snapshot_database(p->snapshot, key->slot));
    rdb_record_key(w, &v->writer, e, &value);
    rdb_encoder_init(&v->encoder, &value);
    v->key = *key;
    if (key->name.len > 0)
        memcpy(v->name, key->name.data, key->name.len);
    v->key.name.data = v->name;
    return v;
}

void snapshot_value_free(struct worker *w, struct snapshot_value *v)
{
    rdb_encoder_fini(&v->encoder);
    outbuf_clear(&v->out);
    if (v->big)
        bigstr_put(v->big);
    if (v->adopted)
        ks_cut_release(w->ks, v->adopted);
    free(v);
}

/* Small ones end up among the lcore's whole records, large ones go ahead for themselves. */
enum value_progress snapshot_value_write(struct snapshot_part *p, struct snapshot_value *v)
{
    struct snapshot *s = p->snapshot;
    if (v->out.len >= SNAPSHOT_ASIDE_BYTES) {
        if (snapshot_is_full(s) || !snapshot_append(s, &v->out, v, false))
            return VALUE_WAITS;
        v->streams = true;
    }
    if (!v->encoded)
        v->encoded = rdb_encoder_step(&v->encoder, &v->writer, STEP_BYTES);
    if (!v->encoded)
        return VALUE_GOES_ON;
    if (!v->streams) {
        outbuf_splice(&p->out, &v->out);
        p->database = v->database;
        return VALUE_WRITTEN;
    }
    return snapshot_append(s, &v->out, v, true) ? VALUE_WRITTEN : VALUE_WAITS;
}

/* ---- by commands ---- */

bool snapshot_value_begin(struct worker *w, const struct key *key, struct snapshot_value **value)
{
    struct snapshot_part *p = w->persistence->snapshot;
    *value = NULL;
    if (!ks_cut_lives(w->ks))
        return true;
    ks_lock(w->ks, key->slot);
    const struct entry *e = ks_cut_keep(w->ks, key) ? NULL : ks_cut_large(w->ks, key);
    ks_unlock(w->ks, key->slot);
    if (!e)
        return true;
    if (!p)
        return false; /* the cut was made a moment ago: its mail is on its way */
    *value = snapshot_value_new(p, key, e);
    if (!*value) {
        snapshot_fail(p->snapshot);
        return true;
    }
    (*value)->noted = e;
    p->commands++;
    return false;
}

bool snapshot_value_step(struct worker *w, struct snapshot_value *v)
{
    struct snapshot_part *p = w->persistence->snapshot;
    struct snapshot *s = p->snapshot;
    if (!snapshot_failed(s)) {
        if (snapshot_value_write(p, v) != VALUE_WRITTEN)
            return false;
        ks_lock(w->ks, v->key.slot);
        ks_cut_note(w->ks, s->cut, &v->key, v->noted);
        ks_unlock(w->ks, v->key.slot);
    }
    snapshot_value_free(w, v);
    p->commands--;
    return true;
}
